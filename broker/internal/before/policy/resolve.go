package policy

import (
	"cmp"
	"slices"
)

// Source is the origin of an effective setting.
type Source string

const (
	Argument       Source = "argument"
	UserPolicy     Source = "policy"
	OperatorPolicy Source = "operator policy"
	Default        Source = "default"
)

// sourced is a value and its origin. The zero value means unset.
type sourced struct {
	value  any
	source Source
}

// rule chooses the effective value of a setting when two sources, such as an argument and a policy, both set it.
type rule func(a, b sourced) sourced

func first(a, _ sourced) sourced  { return a }
func second(_, b sourced) sourced { return b }

// lower returns the smaller number, and higher returns the larger. On a tie, both return their first argument. A nonnumeric value is
// invalid and always loses to a number.
func lower(a, b sourced) sourced {
	x, ok := whole(a.value)
	y, also := whole(b.value)
	if also && (!ok || y < x) {
		return b
	}
	return a
}

func higher(a, b sourced) sourced {
	x, ok := whole(a.value)
	y, also := whole(b.value)
	if also && (!ok || y > x) {
		return b
	}
	return a
}

// lowerAge is like lower for ages, such as "7D".
func lowerAge(a, b sourced) sourced {
	if x, y := ageLimit(a), ageLimit(b); y.Set && (!x.Set || y.N < x.N) {
		return b
	}
	return a
}

// stricterLimit picks the stricter delivery limit. A negative limit means unlimited.
func stricterLimit(a, b sourced) sourced {
	x, _ := whole(a.value)
	y, _ := whole(b.value)
	if x < 0 || y < 0 {
		return higher(a, b)
	}
	return lower(a, b)
}

// merges holds the rules for combining a policy (a) with an operator policy (b). For unlisted keys, the operator policy wins (compatibility
// row K2).
var merges = map[string]rule{
	"message-ttl":          lower,
	"expires":              lower,
	"max-length":           lower,
	"max-length-bytes":     lower,
	"max-in-memory-length": lower,
	"max-in-memory-bytes":  lower,
	"delayed-retry-max":    lower,
	"delivery-limit":       stricterLimit,
	"target-group-size":    higher,
	"delayed-retry-min":    higher,
	deliveryRate.Key:       lowerFractional,
	consumerTimeoutMax.Key: lower,
	LocalMaxAge:            lowerAge,
	LocalMaxBytes:          lower,
	SilenceKey:             joinLists,
}

// origin holds the sources of a queue's or exchange's settings: its arguments, its policy and its operator policy.
type origin struct {
	args           map[string]any
	user, operator *Policy
}

// policy returns the value of key after merging the policy with the operator policy.
func (o origin) policy(key string) sourced {
	user, ok := definition(o.user)[key]
	operator, also := definition(o.operator)[key]
	switch {
	case ok && also:
		merge := merges[key]
		if merge == nil {
			merge = second
		}
		return merge(sourced{user, UserPolicy}, sourced{operator, OperatorPolicy})
	case ok:
		return sourced{user, UserPolicy}
	case also:
		return sourced{operator, OperatorPolicy}
	}
	return sourced{}
}

// value returns a setting's effective value. If both the argument and a policy provide a value, it returns resolve(argument, policy).
func (o origin) value(key, argument string, resolve rule) sourced {
	of := o.policy(key)
	arg, ok := o.args[argument]
	switch {
	case !ok:
		return of
	case of.source == "":
		return sourced{arg, Argument}
	}
	return resolve(sourced{arg, Argument}, of)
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
	for key := range keysOf(user, operator) {
		merged[key] = origin{user: user, operator: operator}.policy(key).value
	}
	return merged
}

// keysOf returns the keys of both policies.
func keysOf(user, operator *Policy) map[string]struct{} {
	all := make(map[string]struct{})
	for _, p := range [...]*Policy{user, operator} {
		for key := range definition(p) {
			all[key] = struct{}{}
		}
	}
	return all
}

// Effect is one effective setting.
type Effect struct {
	Key    string // the policy key
	Value  any
	Source Source
}

// Explain lists a queue's effective settings and their sources, sorted by key.
func Explain(args map[string]any, user, operator *Policy) []Effect {
	o := origin{args, user, operator}
	resolves := resolvesFor(KindOf(args))
	effects := append(explainDeduplication(o), o.explainControls()...)
	if v := o.groupKey(); v.source != "" {
		effects = append(effects, Effect{groupKey, v.value, v.source})
	}
	if v := o.timeoutAction(); v.source != "" {
		effects = append(effects, Effect{timeoutAction, v.value, v.source})
	}
	policyOnly := []string{deliveryCountSemantics}
	if KindOf(args) == Stream {
		policyOnly = append(policyOnly, LocalMaxAge, LocalMaxBytes)
	}
	for _, key := range policyOnly {
		if v := o.policy(key); v.source != "" {
			effects = append(effects, Effect{key, v.value, v.source})
		}
	}
	for key, resolve := range resolves {
		v := o.value(key, "x-"+key, resolve)
		if key == "delivery-limit" {
			v = deliveryLimit(v, KindOf(args))
		}
		if v.source != "" {
			effects = append(effects, Effect{key, v.value, v.source})
		}
	}
	slices.SortFunc(effects, func(a, b Effect) int { return cmp.Compare(a.Key, b.Key) })
	return effects
}
