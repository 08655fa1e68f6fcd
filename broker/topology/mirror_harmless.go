package topology

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/setting"
)

// harmlessPolicies reports whether the primary's policies would leave the standby's existing queues and exchanges unable to lose a
// message that they keep now.
func (p *mirrorPlan) harmlessPolicies(have, want *vhost) bool {
	for _, q := range have.queues {
		if q.aside { // no policy applies to it
			continue
		}
		settings := func(v *vhost) queue.Settings {
			user, operator := v.policies.user.set.Match(q.kind(), q.Name), v.policies.operator.set.Match(q.kind(), q.Name)
			return policy.Settings(queue.Settings{}, q.EffectiveArguments(), user, operator)
		}
		if !harmless(settings(have), settings(want)) {
			return false
		}
	}
	for _, x := range have.exchanges {
		if name, ok := want.policies.alternate(x); x.hasAlternate && (!ok || name != x.alternate) {
			return false
		}
	}
	return true
}

// harmless reports whether a change of settings at most raises limits, pauses or resumes the queue, or changes which segments stay local.
// Any other change counts as harmful, so a new setting is safe by default.
func harmless(old, now queue.Settings) bool {
	for _, s := range setting.All() {
		if s.Limit == nil {
			continue
		}
		if before, limit := s.Limit(&old), s.Limit(&now); !limit.Set || (before.Set && limit.N >= before.N) {
			*before = *limit
		}
	}
	old.Paused, old.Local = now.Paused, now.Local
	return old == now
}

// liftLimits lifts the limits that postponed changes would otherwise keep below the primary's. The messages that are about to be copied
// could exceed them, so that a promotion would discard the oldest ones. The plan that applies all changes sets the primary's limits.
func (p *mirrorPlan) liftLimits() {
	for _, id := range slices.Sorted(maps.Keys(p.want.byID)) {
		for want := p.want.byID[id]; p.err == nil && !want.Hidden(); {
			q := p.have.byID[p.localID(id)]
			if l := lowerLimit(p.have.Settings(q), p.want.Settings(want)); l == nil || !p.lift(q, l) {
				break
			}
		}
	}
}

// liftedLimit is a value of a policy key that is too high to discard a message.
type liftedLimit struct {
	key   string
	value any
	n     int64 // the value as a queue.Limit
}

func lifted(s *setting.Setting) *liftedLimit {
	if s.Values.Type == setting.Age {
		const century = "100Y"
		age, _ := setting.ParseAge(century)
		return &liftedLimit{s.Key, century, age.Milliseconds()}
	}
	n := min(s.Values.Max, 1e15)
	return &liftedLimit{s.Key, n, n}
}

// lowerLimit returns a limit that can discard a waiting message, is lower in have than in want, and is not yet lifted. It returns nil if
// there is none.
func lowerLimit(have, want queue.Settings) *liftedLimit {
	for _, s := range setting.All() {
		if s.Limit == nil || s.Removes != setting.Waiting {
			continue
		}
		if limit, other := s.Limit(&have), s.Limit(&want); limit.Set && (!other.Set || limit.N < other.N) && limit.N < lifted(s).n {
			return lifted(s)
		}
	}
	return nil
}

// lift raises a limit in one of a queue's policies, or else removes it from its arguments. It returns false if nothing is left to change.
// A policy keeps its keys, because they decide to which queue types it applies, and deleting it would uncover one of lower priority.
func (p *mirrorPlan) lift(q *Queue, l *liftedLimit) bool {
	user, operator := p.have.QueuePolicies(q)
	for i, one := range [...]*policy.Policy{user, operator} {
		if one == nil || one.Definition[l.key] == nil || sameJSON(one.Definition[l.key], l.value) {
			continue
		}
		c := policyChange{operator: i == 1, policy: *one}
		c.policy.Definition = maps.Clone(one.Definition)
		c.policy.Definition[l.key] = l.value
		p.addPolicies(q.VHost, []policyChange{c})
		return true
	}
	if _, set := q.Arguments["x-"+l.key]; !set {
		return false
	}
	changed := *q
	changed.Arguments = maps.Clone(q.Arguments)
	delete(changed.Arguments, "x-"+l.key)
	p.add(putQueue{changed})
	return true
}
