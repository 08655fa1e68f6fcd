package topology

import (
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

// harmless reports whether a change of settings at most raises limits, or pauses or resumes the queue. Any other change counts as harmful,
// so a new setting is safe by default.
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
	old.Paused = now.Paused
	return old == now
}
