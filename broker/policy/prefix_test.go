package policy

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestPrefixOfASet(t *testing.T) {
	for _, c := range []struct{ patterns, want string }{
		{`^orders\.`, "orders."}, {`^orders\..*`, "orders."}, {`^q1$`, "q1"}, {`^queues?`, "queue"}, {`^ab(?#comment)*`, "a"},
		{`orders`, ""}, {`^a|b`, ""}, {`^`, ""}, {`^(?i)a`, ""}, {`^team1\. ^team2\.`, "team"}, {`^team .*`, ""}, {``, ""},
	} {
		var policies []*Policy
		for p := range strings.FieldsSeq(c.patterns) {
			policies = append(policies, &Policy{Name: p, Pattern: p})
		}
		if got := NewSet(policies).Prefix(); got != c.want {
			t.Errorf("the prefix of %s is %q, want %q", c.patterns, got, c.want)
		}
	}
}

// A wrong prefix would make this node apply other policies than a released node does.
func TestEveryMatchingNameHasThePrefix(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	join := func(most int, parts ...string) (text string) {
		for range r.IntN(most + 1) {
			text += parts[r.IntN(len(parts))]
		}
		return text
	}
	checked := 0
	for range 4000 {
		expression := "^" + join(3, "a", "b", `\.`, "-") + join(3, "a", ".", "$", "?", "*", "+", "{0}", "{0,1}", "|", "(?i)", "(?m)", "(?x) ",
			"(?#c)", `\E`, `\Q`, `\K`, `\b`, "(?<=a)", "(b)", "[ab]", "^")
		prefix := literalPrefix(expression)
		for _, at := range []uint64{level.First, level.Known} {
			re, err := compileAt(at, expression)
			if err != nil || prefix == "" {
				continue
			}
			for range 30 {
				name := join(4, "a", "a", "b", "A", ".", "-", "\n")
				if !re.Match(name) {
					continue
				}
				if checked++; !strings.HasPrefix(name, prefix) {
					t.Fatalf("at level %d, %q matches %q, which lacks the prefix %q", at, expression, name, prefix)
				}
			}
		}
	}
	if checked < 1000 {
		t.Errorf("only %d names matched", checked)
	}
}
