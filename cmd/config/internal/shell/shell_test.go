package shell

import (
	"slices"
	"strings"
	"testing"
)

func TestShellAssignments(t *testing.T) {
	for _, c := range []struct {
		script, want string
		skipped      []int
	}{
		{"#!/bin/sh\n\n  A=a#b # comment", "a#b", nil},
		{"A=1\nexport A=2\nexport A B\n", "2", nil},
		{"B=1; A=${B}2 C=3", "12", nil},
		{`A='$E "x"'"$E 'y' \$ \n"\ z`, `$E "x"e 'y' $ \n z`, nil},
		{"A=\"-a \\\n-b\n-c\"\nls", "-a -b\n-c", []int{4}},
		{"A=${E:-1}${U:-2}${U-3}$U", "e23", nil},
		{"A=r@$(hostname).`hostname -s`.$(/bin/hostname --fqdn).$HOSTNAME", "r@host.host-s.host-f.host", nil},
		{"A=~/data", "/home/data", nil},
		{"\xff\xfeA\x00=\x001\x00\r\x00\n\x00", "1", nil},
		{"B=1\rA=2\u00a0\r", "2", nil},
		{"A = 1\nA=two words\nA=1|cat\nA=$((1+1))\nA=${E%x}\nA=$(cat /file)\nA= 1", "", []int{1, 2, 3, 4, 5, 6, 7}},
		{`B_ARGS="+S $(nproc):$(($(nproc) / 2)) -x y"; A=$B_ARGS`, "+S 0:0 -x y", nil},
		{"N=$(nproc)\nB_ARGS=\"+S$N:$N +A `expr 2 '*' 3`\"\nA=$B_ARGS", "+S0:0 +A 0", []int{1}},
		{`A="+S $(nproc)"` + "\n" + `B_ARGS="+S 1 $(more)"` + "\n" + `C_ARGS="+Bd $(more)"` + "\n" + `D_ARGS="+S $(open"`, "", []int{1, 2, 3, 4}},
		{"B=1 A=x$B", "", []int{1}},
		{"B=$(id)\nA=r@$B", "", []int{1, 2}},
		{"B=\"$(id)\nA=1\n\"", "", []int{1}},
		{"A=1\nB='open\nA=2", "1", []int{2}},
		{"if true; then\n # comment\n A=1\nfi\nA=${E}", "e", []int{1, 3, 4}},
		{"if true; then B=1; fi\n[ -f x ] && B=2\nA=1", "1", []int{1, 2}},
		{"f() {\nA=1\n}\ncase $E in\ne)\nA=2\n;;\nesac", "", []int{1, 2, 3, 4, 5, 6, 8}},
		{"B=" + strings.Repeat("x", maxValue/2+1) + "\nA=$B$B", "", []int{2}},
	} {
		f := File{
			Environment: func(name string) (string, bool) {
				value, ok := map[string]string{"E": "e", "HOME": "/home"}[name]
				return value, ok
			},
			Hostname: func(option string) (string, error) { return "host" + option, nil },
		}
		var skipped []int
		for _, err := range f.Parse("file", []byte(c.script)) {
			skipped = append(skipped, err.Line)
		}
		if got := f.Assigned["A"].Value; got != c.want || !slices.Equal(skipped, c.skipped) {
			t.Errorf("%.80q: got %.80q and skipped %v, want %q and %v", c.script, got, skipped, c.want, c.skipped)
		}
	}
}
