package topology

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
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
	limits := func(s *queue.Settings) [6]*queue.Limit {
		return [...]*queue.Limit{&s.MessageTTL, &s.Expires, &s.MaxLength, &s.MaxLengthBytes, &s.DeliveryLimit, &s.MaxAge}
	}
	before := limits(&old)
	for i, limit := range limits(&now) {
		if !limit.Set || (before[i].Set && limit.N >= before[i].N) {
			*before[i] = *limit
		}
	}
	old.Paused, old.Local = now.Paused, now.Local
	return old == now
}

// liftLimits removes the limits that postponed changes would otherwise keep below the primary's. The messages that are about to be copied
// could exceed them, so that a promotion would discard the oldest ones. The plan that applies all changes sets the primary's limits.
func (p *mirrorPlan) liftLimits() {
	for _, id := range slices.Sorted(maps.Keys(p.want.byID)) {
		for want := p.want.byID[id]; p.err == nil && !want.Hidden(); {
			q := p.have.byID[p.localID(id)]
			if key := lowerLimit(p.have.Settings(q), p.want.Settings(want)); key == "" || !p.removeKey(q, key) {
				break
			}
		}
	}
}

// lowerLimit returns the policy key of a limit that can discard a waiting message and is lower in s than in other, or "".
func lowerLimit(s, other queue.Settings) (key string) {
	limits := func(s *queue.Settings) [5]queue.Limit {
		return [...]queue.Limit{s.MessageTTL, s.Expires, s.MaxLength, s.MaxLengthBytes, s.MaxAge}
	}
	keys, others := [...]string{"message-ttl", "expires", "max-length", "max-length-bytes", "max-age"}, limits(&other)
	for i, limit := range limits(&s) {
		if limit.Set && (!others[i].Set || limit.N < others[i].N) {
			return keys[i]
		}
	}
	return ""
}

// removeKey removes a key from one of a queue's policies, or else from its arguments. It returns false if none of them has the key.
func (p *mirrorPlan) removeKey(q *Queue, key string) bool {
	user, operator := p.have.QueuePolicies(q)
	for i, one := range [...]*policy.Policy{user, operator} {
		if one == nil || one.Definition[key] == nil {
			continue
		}
		c := policyChange{operator: i == 1, policy: *one}
		c.policy.Definition = maps.Clone(one.Definition)
		if delete(c.policy.Definition, key); len(c.policy.Definition) == 0 {
			c.clear, c.policy = true, policy.Policy{Name: one.Name}
		}
		p.addPolicies(q.VHost, []policyChange{c})
		return true
	}
	if _, set := q.Arguments["x-"+key]; !set {
		return false
	}
	changed := *q
	changed.Arguments = maps.Clone(q.Arguments)
	delete(changed.Arguments, "x-"+key)
	p.add(putQueue{changed})
	return true
}
