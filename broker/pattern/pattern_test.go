package pattern

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
)

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"", "anything", true},
		{"^$", "anything", false},
		{"a.c", "xabcx", true},
		{`^(?!amq\.).*`, "orders", true},
		{`^(?!amq\.).*`, "amq.gen-1", false},
		{`^(?!amq\.|sys\.)`, "sys.log", false},
		{`^(?!.*\.dlq$).*$`, "orders.dlq", false},
		{`^(?!.*\.dlq$).*$`, "orders.dlq.x", true},
		{`^(?=.*eu)(?=.*prod)`, "prod.eu.orders", true},
		{`^(?=.*eu)(?=.*prod)`, "prod.us.orders", false},
		{`(?<=orders)\.retry`, "orders.retry", true},
		{`(?<!orders)\.retry`, "orders.retry", false},
		{`(?<!orders)\.retry`, "payments.retry", true},
		{`^(\w+)\.\1$`, "a1.a1", true},
		{`^(\w+)\.\1$`, "a1.a2", false},
		{`^(?>a+)ab$`, "aaab", false},
		{`^a++b$`, "aaab", true},
		{`^a{2,3}(?!a)`, "aaaa", false},
		{`^a{2}(?!a)`, "aab", true},
		{`^(?i)ORDERS(?!x)`, "orders", true},
		{`^(?i:o)RDERS(?!x)`, "Orders", false},
		{`^[^.]+(?!\.)$`, "abc", true},
		{`^[[:alpha:]]+(?=\d)`, "abc1", true},
		{`^[\w-]+(?=\.)`, "a-b.c", true},
		{`^[]x]+(?!y)$`, "]x", true},
		{`^\Qa.b\E(?!c)`, "a.b", true},
		{`^\Qa.b\E(?!c)`, "axb", false},
		{`^\x61\x{62}(?!c)`, "ab", true},
		{`^q{(?!x)`, "q{", true},
		{`\bb(?!c)`, "a b", true},
		{`a\Z(?!b)`, "a\n", true},
		{`^(?:a*)*(?!b)$`, "aaa", true},
		{`^(?:a|(?=b))+b$`, "aab", true},
	} {
		p, err := Compile(c.pattern)
		if err != nil {
			t.Errorf("Compile(%q): %v", c.pattern, err)
			continue
		}
		if got := p.Match(c.name); got != c.want {
			t.Errorf("%q matches %q: %v, want %v", c.pattern, c.name, got, c.want)
		}
	}
}

func TestInvalidExpressionIsRejected(t *testing.T) {
	for _, pattern := range []string{"(", ")", "a(b", "[a", "*", "a**b(?!c)", "(?<=a", `\`, "a{2,1}", "[b-a]", "(?y)", `(?!\k)`, `(?!a)\x{6`, `(?x)[:alpha:]`, `(?x)(a)\2`, "[[:nothing:]]", strings.Repeat("(", 200)} {
		_, err := Compile(pattern)
		if fault := (*Error)(nil); !errors.As(err, &fault) || fault.Text == "" || fault.At > len(pattern) {
			t.Errorf("Compile(%q) = %v, want *Error", pattern, err)
		}
	}
}

// Without a bound, these patterns take exponential time, and the test never ends.
func TestBacktrackingIsBounded(t *testing.T) {
	name := strings.Repeat("a", 255)
	for _, pattern := range []string{`^(a+)+(?!a)b`, `(?!x)(a|aa)+$b`, `^(a*)*\1b`, `(?<=(a+)+)b`, `(?!b)((a{0,65535}){0,65535}){0,65535}b`} {
		p, err := Compile(pattern)
		if err != nil {
			t.Fatalf("Compile(%q): %v", pattern, err)
		}
		begin := time.Now()
		if p.Match(name) {
			t.Errorf("%q matches %d times a", pattern, len(name))
		}
		if took := time.Since(begin); testtier.Long && took > 10*time.Second {
			t.Errorf("%q took %v", pattern, took)
		}
	}
}

// The backtracking matcher and Go's regexp must agree on any pattern that is valid for both.
func TestBacktrackingMatcherAgreesWithGoRegexp(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 7))
	parts := []string{"a", "b", ".", "[ab]", "[^a]", "(", ")", "|", "*", "+", "?", "{1,2}", "^", "$", `\w`, `\.`, "(?:", "*?", "a{2}", `\b`}
	tried := 0
	for range 40_000 {
		var pattern strings.Builder
		for range rng.IntN(8) {
			pattern.WriteString(parts[rng.IntN(len(parts))])
		}
		linear, err := regexp.Compile(pattern.String())
		if err != nil {
			continue
		}
		tree, err := parse(pattern.String())
		if err != nil {
			continue // the parsers differ on degenerate patterns such as a** and ^*
		}
		tried++
		for range 4 {
			name := strings.Map(func(rune) rune { return rune("ab.c"[rng.IntN(4)]) }, "......"[:rng.IntN(7)])
			got, _ := tree.searchBounded(name)
			if want := linear.MatchString(name); got != want {
				t.Fatalf("%q matches %q: %v, want %v", pattern.String(), name, got, want)
			}
		}
	}
	if tried < 1000 {
		t.Fatalf("only %d patterns were tried", tried)
	}
}

func TestOversizedPatternsAreDetected(t *testing.T) {
	names := strings.Repeat(`orders\.created|`, 400)
	for _, expression := range []string{"", "^amq\\.", "^[a-z]{1,100}\\.[a-z]{1,100}$", strings.Repeat("a", 1024), "^(" + names + "last)$", `\pL+`, "^(?!a)", "(", "(a{100}){100}"} { // Go's regexp does not support the last three
		if TooLarge(expression) {
			t.Errorf("%.50q is too large: %d", expression, instructions(expression))
		}
	}
	for _, expression := range []string{"(?:.?.?){1000}", "(.?){1000}", "(?x) ( .? ) {1000}", "((a{10}){10}){10}b{999}", strings.Repeat(".?", 10_000)} {
		if !TooLarge(expression) {
			t.Errorf("%.50q is not too large: %d", expression, instructions(expression))
		}
	}
}

// Replicas of different releases must accept the same expressions. Unicode 16 added Garay.
func TestTheScriptsAreThoseOfUnicode15(t *testing.T) {
	for expression, valid := range map[string]bool{
		`\p{Latin}`: true, `\p{Kawi}`: true, `\x{20ac}\\p{Garay}`: true, `\x{20ac}\Q\p{Garay}`: true,
		`\p{Garay}`: false, `[\P{^garay}]`: false,
	} {
		if _, err := Compile(expression); (err == nil) != valid {
			t.Errorf("%s: %v", expression, err)
		}
	}
}
