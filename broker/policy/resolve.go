package policy

import (
	"cmp"
	"maps"
	"slices"

	"github.com/warrenmq/warren/internal/broker/setting"
)

// Source is the origin of an effective setting.
type Source string

const (
	Argument       = Source(setting.FromArgument)
	UserPolicy     = Source(setting.FromPolicy)
	OperatorPolicy = Source(setting.FromOperatorPolicy)
	Default        = Source(setting.FromDefault)
)

func inputs(args map[string]any, user, operator *Policy) setting.Inputs {
	return setting.Of(args, definition(user), definition(operator))
}

// value returns the effective value of one setting, or nil.
func value(s *setting.Setting, args map[string]any, user, operator *Policy) any {
	in := inputs(args, user, operator)
	return in.Resolve(s).Effective()
}

func definition(p *Policy) map[string]any {
	if p == nil {
		return nil
	}
	return p.Definition
}

// Effective merges a policy and an operator policy into the effective_policy_definition shown in listings. It returns nil if both are nil.
func Effective(user, operator *Policy) map[string]any {
	if user == nil && operator == nil {
		return nil
	}
	merged := make(map[string]any)
	maps.Copy(merged, definition(user))
	for key, v := range definition(operator) {
		if s := setting.OfPolicyKey(key); s != nil && merged[key] != nil {
			v = s.Merged(merged[key], v)
		}
		merged[key] = v
	}
	return merged
}

// Effect is one effective setting.
type Effect struct {
	Key    string // the policy key
	Value  any
	Source Source
}

// Explain lists a queue's effective settings and their sources, sorted by key. It omits ignored settings, and those without a policy key.
func Explain(args map[string]any, user, operator *Policy) []Effect {
	in := inputs(args, user, operator)
	var effects []Effect
	for _, s := range setting.All() {
		if r := in.Resolve(s); r.Effective() != nil && s.Allowed(setting.InPolicy) && !s.Auxiliary {
			effects = append(effects, Effect{s.Key, r.Value, Source(r.Source)})
		}
	}
	slices.SortFunc(effects, func(a, b Effect) int { return cmp.Compare(a.Key, b.Key) })
	return effects
}
