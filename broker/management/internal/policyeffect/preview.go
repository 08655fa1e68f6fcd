package policyeffect

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xslices"
)

// batchSize is the number of objects that are examined under one lock, and of queues in one query.
const batchSize = 500

// Change sets or deletes one policy.
type Change struct {
	VHost, Name string
	Operator    bool
	Policy      *policy.Policy // nil deletes it
}

// Counter returns the current figures of queues. It omits a queue whose figures are unknown.
type Counter func([]*topology.Queue) map[queue.ID]Backlog

// Preview returns the effect of a valid change. It fails only if ctx ends.
func Preview(ctx context.Context, defs api.Catalog, c Change, count Counter) (*PolicyPreview, error) {
	s := scan{Change: c, arrivals: newArrivals(), preview: &PolicyPreview{
		Displaced: []PolicyGroup{}, Outranked: []PolicyGroup{}, Skipped: []PolicyGroup{}, Removals: []PolicyRemoval{}, Warnings: []string{},
	}}
	var queues []*topology.Queue
	var exchanges []*topology.Exchange
	defs.View(func(t *topology.Topology) {
		queues, exchanges, s.preview.Exists = t.Queues(c.VHost), t.Exchanges(c.VHost), t.Policy(c.VHost, c.Operator, c.Name) != nil
		if c.Policy != nil {
			s.selected = policy.NewSetAt(t.Level(), []*policy.Policy{{Pattern: c.Policy.Pattern, ApplyTo: c.Policy.ApplyTo}})
		}
	})
	for batch := range slices.Chunk(queues, batchSize) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		s.countRemovals(s.examineQueues(defs, batch), count)
	}
	before := s.preview.Removal
	s.arrivals.report(defs, c.VHost, count, s.preview)
	s.preview.overflows = s.preview.Removal.QueuesUnknown - before.QueuesUnknown
	for batch := range slices.Chunk(exchanges, batchSize) {
		defs.View(func(t *topology.Topology) {
			for _, x := range batch {
				user, operator := t.ExchangePolicies(x)
				s.choose(t, object{policy.Exchange, x.Name}, *s.side(&user, &operator))
			}
		})
	}
	s.preview.finish()
	return s.preview, nil
}

// object is a queue or an exchange.
type object struct {
	kind policy.Kind
	name string
}

func (o object) isExchange() bool { return o.kind == policy.Exchange }

// scan builds one preview.
type scan struct {
	Change
	selected policy.Set // the new policy without its keys, so that it also matches the queues that skip it
	arrivals arrivals
	preview  *PolicyPreview
}

// side returns the kind of policy that changes.
func (s *scan) side(user, operator **policy.Policy) **policy.Policy {
	if s.Operator {
		return operator
	}
	return user
}

// examineQueues records the queues' new policies, and returns the queues whose new settings can remove messages.
func (s *scan) examineQueues(defs api.Catalog, batch []*topology.Queue) (endangered []transition) {
	defs.View(func(t *topology.Topology) {
		for _, listed := range batch {
			q := t.QueueByID(listed.ID)
			if q == nil { // deleted meanwhile
				continue
			}
			o := object{policy.KindOf(q.Arguments), q.Name}
			if t.LeftoverQueue(q.ID).Queue != nil {
				if s.selected.Match(o.kind, o.name) != nil {
					s.preview.group(&s.preview.Skipped, PolicyGroup{Detail: "Skipped, because no policy applies to a queue that a standby has set aside"}, o)
				}
				continue
			}
			user, operator := t.QueuePolicies(q)
			winner := s.side(&user, &operator)
			next := s.choose(t, o, *winner)
			if next == *winner {
				continue
			}
			*winner = next
			s.arrivals.changed[q.ID] = policies{user, operator}
			change := transition{queue: q, before: t.Settings(q), after: policy.Settings(queue.Settings{}, q.Arguments, user, operator)}
			if len(change.threats()) > 0 {
				change.fate = fateOf(t, q, &change.after)
				endangered = append(endangered, change)
			}
		}
	})
	return endangered
}

func (s *scan) countRemovals(endangered []transition, count Counter) {
	if len(endangered) == 0 {
		return
	}
	queues := xslices.Map(endangered, func(c transition) *topology.Queue { return c.queue })
	backlogs, now := count(queues), time.Now()
	for i := range endangered {
		if b, known := backlogs[queues[i].ID]; known {
			removals := endangered[i].removals(b, now)
			s.arrivals.add(&endangered[i], b, removals)
			s.preview.addRemovals(removals)
		} else {
			s.preview.addRemovals(endangered[i].unknownRemovals())
		}
	}
}

// choose returns an object's effective policy after the change, and records it. Either policy may be nil.
func (s *scan) choose(t *topology.Topology, o object, current *policy.Policy) *policy.Policy {
	p, next := s.preview, current
	if current != nil && current.Name == s.Name {
		next = s.runnerUp(t, o)
	}
	if s.selected.Match(o.kind, o.name) != nil {
		switch keys := s.Policy.UnsupportedKeys(o.kind); {
		case next != nil && next.Outranks(s.Policy):
			p.group(&p.Outranked, outrankedBy(next, s.Policy), o)
		case len(keys) > 0:
			detail := fmt.Sprintf("Skipped by %v, which ignore a whole policy that has %s", queueTypes[o.kind], strings.Join(keys, ", "))
			p.group(&p.Skipped, PolicyGroup{Keys: keys, Detail: detail}, o)
		default:
			next = s.Policy
			p.Applies.add(o)
		}
	}
	if current != nil && next != current {
		if g, matters := displacement(current, next); matters {
			p.group(&p.Displaced, g, o)
		}
	}
	return next
}

var queueTypes = map[policy.Kind]setting.Types{policy.ClassicQueue: setting.Classic, policy.QuorumQueue: setting.Quorum, policy.Stream: setting.Stream}

// runnerUp returns the policy that an object would have without the one that changes, or nil.
func (s *scan) runnerUp(t *topology.Topology, o object) *policy.Policy {
	return xslices.Find(t.MatchingPolicies(s.VHost, s.Operator, o.kind, o.name), func(p *policy.Policy) bool { return p.Name != s.Name })
}

func outrankedBy(winner, loser *policy.Policy) PolicyGroup {
	reason := fmt.Sprintf("has the priority %d", winner.Priority)
	if winner.Priority == loser.Priority {
		reason = "has the same priority and a name that sorts first"
	}
	return PolicyGroup{Policy: winner.Name, Detail: fmt.Sprintf("Loses to the policy %q, which %s", winner.Name, reason)}
}

// displacement describes the step from one policy to the next, which may be nil. An edit that drops no key does not matter.
func displacement(old, next *policy.Policy) (g PolicyGroup, matters bool) {
	g.Policy = old.Name
	for _, key := range api.SortedKeys(old.Definition) {
		if s := setting.OfPolicyKey(key); next == nil || s == nil || s.InDefinition(next.Definition) == nil {
			g.Keys = append(g.Keys, key)
		}
	}
	lost := strings.Join(g.Keys, ", ")
	switch {
	case next == nil:
		g.Detail = fmt.Sprintf("No policy replaces %q, which sets %s", old.Name, lost)
	case next.Name == old.Name:
		g.Successor, g.Detail = next.Name, fmt.Sprintf("The policy %q no longer has %s", old.Name, lost)
		return g, len(g.Keys) > 0
	case len(g.Keys) == 0:
		g.Successor, g.Detail = next.Name, fmt.Sprintf("The policy %q replaces %q, and has all its keys", next.Name, old.Name)
	default:
		g.Successor, g.Detail = next.Name, fmt.Sprintf("The policy %q replaces %q, and lacks its %s", next.Name, old.Name, lost)
	}
	return g, true
}
