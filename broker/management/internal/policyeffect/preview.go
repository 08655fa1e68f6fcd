package policyeffect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// batchSize is the number of objects that are examined under one lock, and of queues in one query.
const batchSize = 500

// Change sets or deletes one policy. With Result, it instead stands for any number of changes, and its preview has only the removals.
type Change struct {
	VHost, Name string
	Operator    bool
	Policy      *policy.Policy     // nil deletes it
	Result      *topology.Topology // a private copy of the definitions after the changes
}

// Counter returns the current figures of queues. It omits a queue whose figures are unknown.
type Counter func([]*topology.Queue) map[queue.ID]Backlog

// Preview returns the effect of a valid change. It fails only if ctx ends.
func Preview(ctx context.Context, defs api.Catalog, c Change, count Counter) (*PolicyPreview, error) {
	s := scan{Change: c, preview: &PolicyPreview{
		Displaced: []PolicyGroup{}, Outranked: []PolicyGroup{}, Skipped: []PolicyGroup{}, Merged: []PolicyGroup{},
		Removals: []PolicyRemoval{}, Warnings: []string{},
	}}
	var queues []*topology.Queue
	var exchanges []*topology.Exchange
	defs.View(func(t *topology.Topology) {
		queues, exchanges, s.preview.Exists = t.Queues(c.VHost), t.Exchanges(c.VHost), t.Policy(c.VHost, c.Operator, c.Name) != nil
		if c.Policy != nil {
			s.selected = policy.NewSetAt(t.Level(), []*policy.Policy{{Pattern: c.Policy.Pattern, ApplyTo: c.Policy.ApplyTo}})
		}
		if c.Policy != nil && !c.Policy.Inherits() && t.Level() >= level.Seventh {
			s.inheriting = new(*c.Policy)
			s.inheriting.Definition = map[string]any{setting.InheritKey: true}
		}
	})
	for batch := range slices.Chunk(queues, batchSize) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		s.countRemovals(s.examineQueues(defs, batch), count)
	}
	before := s.preview.Removal
	s.arrivals.report(defs, c, count, s.preview)
	s.preview.overflows = s.preview.Removal.QueuesUnknown - before.QueuesUnknown
	for batch := range slices.Chunk(exchanges, batchSize) {
		defs.View(func(t *topology.Topology) {
			for _, x := range batch {
				s.examineExchange(t, x)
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

// scan builds one preview.
type scan struct {
	Change
	selected   policy.Set     // the new policy without its keys, so that it also matches the queues that skip it
	inheriting *policy.Policy // the new policy with inherit as its only key; nil if that key cannot be offered
	merger     policy.Merger
	arrivals   arrivals
	preview    *PolicyPreview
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
			if next := s.choose(t, o, *winner); next != *winner {
				*winner = next
				xmaps.Put(&s.arrivals.changed, q.ID, policies{user, operator})
			} else if s.Result == nil || s.Result.QueueByID(q.ID) == nil {
				continue
			}
			change := transition{queue: q, before: t.Settings(q), after: s.arrivals.settings(cmp.Or(s.Result, t), q)}
			if len(change.threats()) > 0 {
				change.fate = fateOf(cmp.Or(s.Result, t), q, &change.after)
				endangered = append(endangered, change)
			}
		}
	})
	return endangered
}

// examineExchange records the new policy of an exchange, and a change to the route of its unroutable messages.
func (s *scan) examineExchange(t *topology.Topology, x *topology.Exchange) {
	user, operator := t.ExchangePolicies(x)
	before, had := policy.Alternate(x.Arguments, user, operator)
	user, operator = cmp.Or(s.Result, t).ExchangePolicies(x)
	winner := s.side(&user, &operator)
	*winner = s.choose(t, object{policy.Exchange, x.Name}, *winner)
	if after, has := policy.Alternate(x.Arguments, user, operator); had && (!has || after != before) {
		detail := fmt.Sprintf("Unroutable messages would no longer go to the exchange %q, and can be discarded", before)
		s.preview.addRemovals([]PolicyRemoval{{Exchange: &x.Name, Setting: setting.AlternateExchange.Key, Later: true, Detail: detail}})
	}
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
	p, others := s.preview, s.others(t, o, current)
	next := s.merger.Merge(others)
	if s.selected.Match(o.kind, o.name) != nil {
		switch keys, winner := s.Policy.UnsupportedKeys(o.kind), next.Blocker(s.Policy); {
		case winner != nil:
			p.group(&p.Outranked, outrankedBy(winner, s.Policy), o)
		case len(keys) > 0:
			detail := fmt.Sprintf("Skipped by %v, which ignore a whole policy that has %s", queueTypes[o.kind], strings.Join(keys, ", "))
			p.group(&p.Skipped, PolicyGroup{Keys: keys, Detail: detail}, o)
		default:
			next = s.merger.Merge(append(slices.Clip(others), s.Policy))
			p.Applies.add(o)
		}
	}
	if slices.Equal(next.Chain(), current.Chain()) {
		return current
	}
	if len(next.Chain()) > 1 {
		p.group(&p.Merged, origins(next), o)
	}
	if g, matters := displacement(current, next); matters {
		p.group(&p.Displaced, g, o)
		if s.inheriting != nil && next.Includes(s.Name) {
			inherited := s.merger.Merge(append(others, s.inheriting))
			p.OfferInherit = p.OfferInherit || slices.ContainsFunc(g.Keys, func(key string) bool { return inherited.Origin(key) != "" })
		}
	}
	return next
}

var queueTypes = map[policy.Kind]setting.Types{policy.ClassicQueue: setting.Classic, policy.QuorumQueue: setting.Quorum, policy.Stream: setting.Stream}

// others returns the stored policies that can apply to an object, apart from the one that changes.
func (s *scan) others(t *topology.Topology, o object, current *policy.Policy) []*policy.Policy {
	if !current.Includes(s.Name) {
		return slices.Clone(current.Chain())
	}
	matching := t.MatchingPolicies(s.VHost, s.Operator, o.kind, o.name)
	matching[0] = matching[0].Chain()[0]
	return slices.DeleteFunc(matching, func(p *policy.Policy) bool { return p.Name == s.Name })
}

// origins describes where the keys of a merged policy come from.
func origins(merged *policy.Policy) PolicyGroup {
	g := PolicyGroup{Policy: merged.Name, Sources: make(map[string]string)}
	var parts []string
	for _, key := range settingKeys(merged) {
		g.Sources[key] = merged.Origin(key)
		parts = append(parts, fmt.Sprintf("%s from %q", key, g.Sources[key]))
	}
	g.Detail = "The policies add up to " + cmp.Or(strings.Join(parts, ", "), "no setting")
	if conflict := merged.Conflict(); conflict != "" {
		g.Detail += ". Not all of them work: " + conflict
	}
	return g
}

func settingKeys(p *policy.Policy) []string {
	return slices.DeleteFunc(api.SortedKeys(p.Definition), func(key string) bool { return key == setting.InheritKey })
}

func outrankedBy(winner, loser *policy.Policy) PolicyGroup {
	reason := fmt.Sprintf("has the priority %d", winner.Priority)
	if winner.Priority == loser.Priority {
		reason = "has the same priority and a name that sorts first"
	}
	return PolicyGroup{Policy: winner.Name, Detail: fmt.Sprintf("Loses to the policy %q, which %s", winner.Name, reason)}
}

// displacement describes the step between two policies, of which either may be nil. A policy that still applies matters only if keys are lost.
func displacement(old, next *policy.Policy) (g PolicyGroup, matters bool) {
	if old == nil {
		return g, false
	}
	g.Policy = old.Name
	for _, key := range settingKeys(old) {
		if s := setting.OfPolicyKey(key); next == nil || s == nil || s.InDefinition(next.Definition) == nil {
			g.Keys = append(g.Keys, key)
		}
	}
	lost := cmp.Or(strings.Join(g.Keys, ", "), "nothing")
	switch {
	case next == nil:
		g.Detail = fmt.Sprintf("No policy replaces %q, which sets %s", old.Name, lost)
	case next.Includes(old.Name):
		g.Successor, g.Detail = next.Name, fmt.Sprintf("The policy %q no longer has %s", old.Name, lost)
		return g, len(g.Keys) > 0
	case len(g.Keys) == 0:
		g.Successor, g.Detail = next.Name, fmt.Sprintf("The policy %q replaces %q, and has all its keys", next.Name, old.Name)
	default:
		g.Successor, g.Detail = next.Name, fmt.Sprintf("The policy %q replaces %q, and lacks its %s", next.Name, old.Name, lost)
	}
	return g, true
}
