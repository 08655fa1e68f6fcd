package topology

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/internal/before/policy"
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

const (
	liftedTime = int64(10 * 365 * 24 * 60 * 60 * 1000) // ten years, in milliseconds
	liftedSize = int64(1e15)
)

// liftedLimits lists the limits that can discard a waiting message.
var liftedLimits = [...]liftedLimit{
	{"message-ttl", liftedTime, liftedTime}, {"expires", liftedTime, liftedTime},
	{"max-length", liftedSize, liftedSize}, {"max-length-bytes", liftedSize, liftedSize}, {"max-age", "100Y", 10 * liftedTime},
}

// lowerLimit returns the entry of liftedLimits for a limit that is lower in s than in other and is not yet lifted, or nil.
func lowerLimit(s, other queue.Settings) *liftedLimit {
	limits := func(s *queue.Settings) [len(liftedLimits)]queue.Limit {
		return [...]queue.Limit{s.MessageTTL, s.Expires, s.MaxLength, s.MaxLengthBytes, s.MaxAge}
	}
	others := limits(&other)
	for i, limit := range limits(&s) {
		if limit.Set && limit.N < liftedLimits[i].n && (!others[i].Set || limit.N < others[i].N) {
			return &liftedLimits[i]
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
