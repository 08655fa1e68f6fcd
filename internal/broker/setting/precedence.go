package setting

import (
	"slices"

	"github.com/warrenmq/warren/internal/xslices"
)

// Rule chooses between two sources that both set a setting (compatibility rows K2 and K3).
type Rule uint8

// The rules.
const (
	Overrides    Rule = iota // a policy overrides the argument, and an operator policy overrides a policy
	ArgumentWins             // only as a Precedence
	Capped                   // only as a Precedence: a policy overrides the argument, and an operator policy can only lower the result
	Lowest                   // if the Values may be negative, that means no limit
	Highest
	Joined // both lists take effect
)

// choose applies a rule to an argument (a) and a policy (b), or to a policy (a) and an operator policy (b). Either may be unset. Of equal
// values, Lowest and Highest choose a.
func (s *Setting) choose(rule Rule, a, b Result) Result {
	switch {
	case b.Source == "":
		return a
	case a.Source == "" || rule == Overrides:
		return b
	case rule == Joined:
		return Result{Value: join(a.Value, b.Value), Source: b.Source}
	case rule != ArgumentWins && s.Values.beats(rule, a.Value, b.Value):
		return b
	}
	return a
}

// beats reports whether b wins against a under Lowest or Highest. A value of the wrong type always loses.
func (d *Values) beats(rule Rule, a, b any) bool {
	if d.Type == Number {
		x, _ := fractional(a)
		y, _ := fractional(b)
		return x != y && (y > x) == (rule == Highest)
	}
	x, ok := d.amount(a)
	y, also := d.amount(b)
	if rule == Highest || (d.Min < 0 && (x < 0 || y < 0)) {
		return also && (!ok || y > x)
	}
	return also && (!ok || y < x)
}

// amount returns an Integer, or an Age in milliseconds.
func (d *Values) amount(v any) (int64, bool) {
	if d.Type != Age {
		return Whole(v)
	}
	text, _ := v.(string)
	age, ok := ParseAge(text)
	return age.Milliseconds(), ok
}

func join(a, b any) []any {
	first, _ := a.([]any)
	second, _ := b.([]any)
	added := xslices.Filter(second, func(v any) bool { return !slices.Contains(first, v) })
	return append(slices.Clone(first), added...)
}

// Merged returns the value of a key that both a policy and an operator policy have.
func (s *Setting) Merged(user, operator any) any {
	if s.Precedence == Capped {
		if s.Values.beats(Lowest, s.Values.normal(user), s.Values.normal(operator)) {
			return operator
		}
		return user
	}
	return s.choose(s.Merge, Result{Value: user, Source: FromPolicy}, Result{Value: operator, Source: FromOperatorPolicy}).Value
}
