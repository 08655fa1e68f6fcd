package topology

import (
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// Until a standby has all additions of a round, each queue keeps either its earlier settings or gets the primary's present ones. A change
// waits if it could discard a message, because the primary may have moved that message to a queue that does not have it yet. It does not
// wait if the earlier settings would discard messages that the primary still has, because those may exist nowhere else after a promotion.

// earlyPolicies returns the changes that apply before the additions. Policies that match the same queue or exchange change together, so
// that no object gets a combination that it never had. The result is risky if it has a change that could discard a message.
func earlyPolicies(have, want *vhost, changes []policyChange) (early []policyChange, risky bool) {
	g := newPolicyGroups(have, want, changes)
	settings := func(v *vhost, q *Queue) queue.Settings {
		effective := (&policies{user: v.policies.user, operator: v.policies.operator}).ofQueue(q) // planning must not write to the merger of v
		return policy.Settings(queue.Settings{}, q.EffectiveArguments(), effective.user, effective.operator)
	}
	var harmful, urgent []int
	for _, q := range have.queues {
		if i, matched := g.join(q.kind(), q.Name); matched && !harmless(settings(have, q), settings(want, q)) {
			harmful = append(harmful, i)
		}
	}
	for _, q := range want.queues {
		if i, matched := g.join(q.kind(), q.Name); matched && discardsMore(settings(have, q), settings(want, q)) {
			urgent = append(urgent, i)
		}
	}
	for _, x := range have.exchanges {
		i, matched := g.join(policy.Exchange, x.Name)
		if name, ok := want.policies.alternate(x); matched && x.hasAlternate && (!ok || name != x.alternate) {
			harmful = append(harmful, i)
		}
	}
	waits := make(map[int]bool)
	for _, i := range harmful {
		waits[g.root(i)] = true
	}
	for _, i := range urgent {
		risky, waits[g.root(i)] = risky || waits[g.root(i)], false
	}
	for i, c := range changes {
		if !waits[g.root(i)] {
			early = append(early, c)
		}
	}
	return early, risky
}

// policyGroups is a disjoint-set forest of the indexes of policy changes.
type policyGroups struct {
	versions []policy.Set // the earlier and the present version of each policy
	parent   []int
}

func newPolicyGroups(have, want *vhost, changes []policyChange) *policyGroups {
	g := new(policyGroups)
	for i, c := range changes {
		var versions []*policy.Policy
		for _, v := range [...]*vhost{have, want} {
			if one := v.policies.rules(c.operator).byName[c.policy.Name]; one != nil {
				versions = append(versions, one)
			}
		}
		g.versions, g.parent = append(g.versions, policy.NewSet(versions)), append(g.parent, i)
	}
	return g
}

// join merges the changes that concern an object, and returns one of them.
func (g *policyGroups) join(kind policy.Kind, name string) (first int, matched bool) {
	for i, versions := range g.versions {
		switch {
		case versions.Match(kind, name) == nil:
		case matched:
			g.parent[g.root(i)] = g.root(first)
		default:
			first, matched = i, true
		}
	}
	return first, matched
}

func (g *policyGroups) root(i int) int {
	for g.parent[i] != i {
		g.parent[i], i = g.parent[g.parent[i]], g.parent[i]
	}
	return i
}

// harmless reports whether a change of settings at most raises limits, adds a dead-letter exchange, pauses or resumes the queue, or changes
// which segments stay local. Any other change counts as harmful, so a new setting is safe by default.
func harmless(old, now queue.Settings) bool {
	for _, s := range setting.All() {
		if s.Limit != nil && !lower(*s.Limit(&now), *s.Limit(&old)) {
			*s.Limit(&old) = *s.Limit(&now)
		}
	}
	if !old.DeadLetters {
		old.DeadLetters, old.DeadLettersWait, old.DeadLetterExchange = now.DeadLetters, now.DeadLettersWait, now.DeadLetterExchange
		old.HasDeadLetterKey, old.DeadLetterKey = now.HasDeadLetterKey, now.DeadLetterKey
	}
	old.Paused, old.Local = now.Paused, now.Local
	return old == now
}

func lower(a, b queue.Limit) bool { return a.Set && (!b.Set || a.N < b.N) }

// discardsMore reports whether a promotion under the old settings would discard waiting messages that the present ones keep or
// dead-letter. A promotion never enforces a queue's length limits (see queue.State.Excess), and restarts its expiry.
func discardsMore(old, now queue.Settings) bool {
	if old.Stream {
		return lower(old.MaxAge, now.MaxAge) || lower(old.MaxLengthBytes, now.MaxLengthBytes)
	}
	return !old.DeadLetters && (now.DeadLetters || lower(old.MessageTTL, now.MessageTTL)) // a message can have a TTL of its own
}
