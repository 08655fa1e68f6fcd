package management

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/xmaps"
)

// outcomeObserver is an optional part of an Observer. observe.Recorder documents the methods.
type outcomeObserver interface {
	ConsumerActivities(wanted func(*core.ConsumerActivity) bool) []core.ConsumerActivity
	FirstMessages(ctx context.Context, ids []queue.ID) []leader.Head
}

var _ outcomeObserver = (*observe.Recorder)(nil)

// outcomeSource gathers the doctor's facts about refusals, single consumers and links.
type outcomeSource struct {
	defs     api.Catalog
	peers    nodequery.Client
	observer Observer
	stats    *stats.Node                 // may be nil
	lags     func() []leader.ConsumerLag // may be nil
	links    func(ctx context.Context, kind worker.Kind, vhosts []string) []worker.Status
}

// nodeOutcomes is a part of nodeFacts.
type nodeOutcomes struct {
	Refusals  []refusal.Entry
	Consumers []doctor.Consumer
	Overtaken []doctor.Overtaken // including the connected ones
}

// maxOutcomes limits the consumers of each list in nodeOutcomes, and the queues whose clients are looked up because of a refusal.
const maxOutcomes = 500

func (s *outcomeSource) local(node string, req *nodequery.Request) *nodeOutcomes {
	visible := xmaps.SetOf(req.VHosts)
	return &nodeOutcomes{s.localRefusals(req, visible), s.localConsumers(node, visible), s.localOvertaken(visible)}
}

// localRefusals returns the entries that the caller may see and that still matter.
func (s *outcomeSource) localRefusals(req *nodequery.Request, visible map[string]bool) (list []refusal.Entry) {
	if s.stats == nil {
		return nil
	}
	for _, e := range s.stats.Refusals.Recent() {
		foreign := req.Name != "" && req.Name != e.User
		switch {
		case e.VHost == "" && (req.Name != "" || req.Value != ""), e.VHost != "" && !visible[e.VHost], foreign && e.Kind == refusal.Request:
			continue
		case foreign && e.Kind != refusal.Retry:
			e.User, e.Detail, e.Clients = "", "", nil
		}
		list = append(list, e)
	}
	s.defs.View(func(t *topology.Topology) {
		list = slices.DeleteFunc(list, func(e refusal.Entry) bool { return obsolete(t, &e.Key) })
	})
	return list
}

// obsolete reports whether the definitions have changed so that a refusal needs no action. Many libraries test for a queue or an exchange
// before they declare it.
func obsolete(t *topology.Topology, k *refusal.Key) bool {
	hasQueue := k.Queue != "" && t.Queue(k.VHost, k.Queue) != nil
	switch k.Reason {
	case refusal.NotFound:
		return k.Kind == refusal.Request && (hasQueue || (k.Exchange != "" && t.Exchange(k.VHost, k.Exchange) != nil))
	case refusal.QueueFull, refusal.PublisherReplaced, refusal.Retention, refusal.Rejected, refusal.AckTimeout:
		return k.Queue != "" && !hasQueue
	}
	return false
}

func (s *outcomeSource) localConsumers(node string, visible map[string]bool) (list []doctor.Consumer) {
	observer, ok := s.observer.(outcomeObserver)
	if !ok {
		return nil
	}
	convert := func(a *core.ConsumerActivity) doctor.Consumer {
		return doctor.Consumer{Tag: a.Tag, Held: a.Held, NotDue: a.NotDue, Refused: a.Refused, Silent: a.Silent, Usual: a.Usual, Timeout: a.Timeout}
	}
	all := observer.ConsumerActivities(func(a *core.ConsumerActivity) bool {
		c := convert(a)
		return c.Notable()
	})
	slices.SortFunc(all, func(a, b core.ConsumerActivity) int {
		return cmp.Or(cmp.Compare(b.Refused, a.Refused), cmp.Compare(b.Silent, a.Silent))
	})
	s.defs.View(func(t *topology.Topology) {
		for i := 0; i < len(all) && len(list) < maxOutcomes; i++ {
			if q, conn := t.QueueByID(all[i].Queue), all[i].Connection; q != nil && visible[q.VHost] {
				c := convert(&all[i])
				c.VHost, c.Queue, c.Stream = q.VHost, q.Name, q.Stream()
				c.Client = doctor.Client{Connection: conn.Name, Name: displayedName(conn), User: conn.User, Node: node, Prefetch: all[i].Prefetch}
				list = append(list, c)
			}
		}
	})
	return list
}

func (s *outcomeSource) localOvertaken(visible map[string]bool) (list []doctor.Overtaken) {
	if s.lags == nil {
		return nil
	}
	lags := slices.DeleteFunc(s.lags(), func(l leader.ConsumerLag) bool { return l.Missed == 0 })
	s.defs.View(func(t *topology.Topology) {
		for _, l := range lags {
			if q := t.QueueByID(l.Queue); q != nil && visible[q.VHost] && len(list) < maxOutcomes {
				next := leader.ResumeSeq(l.Offset) - 1
				list = append(list, doctor.Overtaken{VHost: q.VHost, Stream: q.Name, Name: l.Name, Missed: l.Missed, Next: next})
			}
		}
	})
	return list
}

// unroutable sums the unroutable messages by virtual host, for a node of release 0.3.0 that builds the report.
func (o *nodeOutcomes) unroutable() (list []doctor.Unroutable) {
	for _, e := range o.Refusals {
		switch e.Reason {
		case refusal.Unroutable:
			list = append(list, doctor.Unroutable{VHost: e.VHost, Dropped: e.Count})
		case refusal.Returned:
			list = append(list, doctor.Unroutable{VHost: e.VHost, Returned: e.Count})
		}
	}
	return list
}

// prepare adapts the nodes' facts before they are merged. It drops the lists that are only for older nodes, and adds the queues whose
// publishers and consumers the findings about refusals name.
func (s *outcomeSource) prepare(parts []nodeFacts) {
	listed := make(map[queue.ID]bool)
	for _, part := range parts {
		for _, q := range part.Queues {
			listed[q.ID] = true
		}
	}
	limit := len(listed) + maxOutcomes
	s.defs.View(func(t *topology.Topology) {
		for i := range parts {
			part := &parts[i]
			if part.Outcomes == nil {
				continue
			}
			part.Unroutable = nil
			for _, e := range part.Outcomes.Refusals {
				if q := t.Queue(e.VHost, e.Queue); q != nil && e.User == "" && !listed[q.ID] && len(listed) < limit {
					listed[q.ID] = true
					part.Queues = append(part.Queues, queueFacts{ID: q.ID, Facts: doctor.Queue{VHost: q.VHost, Name: q.Name}})
				}
			}
		}
	})
}

// addTo completes the facts with the nodes' outcomes and the links of the virtual hosts.
func (s *outcomeSource) addTo(ctx context.Context, f *doctor.Facts, parts []nodeFacts, links []worker.Status) {
	for _, part := range parts {
		if part.Outcomes == nil {
			f.Unknown = append(f.Unknown, fmt.Sprintf("Node %s runs an older release, which does not report refusals or single consumers.", part.Node))
			continue
		}
		for _, e := range part.Outcomes.Refusals {
			f.Refusals = append(f.Refusals, doctor.Refusal{Entry: e, Node: part.Node})
		}
		f.Consumers, f.Overtaken = append(f.Consumers, part.Outcomes.Consumers...), append(f.Overtaken, part.Outcomes.Overtaken...)
	}
	f.Overtaken, f.SilencedBy, f.Policies = s.stillBehind(ctx, f.Overtaken), s.silencedBy, s.policies
	for i := range links {
		if l, troubled := linkFacts(&links[i]); troubled {
			if !api.CallerOf(ctx).CanMonitor() {
				l.Name, l.Node, l.Reason = "", "", ""
			}
			f.Links = append(f.Links, l)
		}
	}
}

// stillBehind leaves out the names whose consumer has read past the removed messages. Its stored offset may be far behind its position, and
// its node has counted what it missed.
func (s *outcomeSource) stillBehind(ctx context.Context, all []doctor.Overtaken) (behind []doctor.Overtaken) {
	if len(all) == 0 {
		return nil
	}
	var ids []queue.ID
	s.defs.View(func(t *topology.Topology) {
		for _, o := range all {
			if q := t.Queue(o.VHost, o.Stream); q != nil {
				ids = append(ids, q.ID)
			}
		}
	})
	positions := make(map[[3]string]uint64) // the highest next offset of each name's active consumers
	for _, c := range nodequery.Collect[Consumer](ctx, s.peers, nodequery.Request{Kind: nodequery.QueueConsumers, Queues: ids}) {
		switch key := [3]string{c.Queue.VHost, c.Queue.Name, c.StreamName}; {
		case c.StreamOffset == nil: // its node runs an older release
			positions[key] = math.MaxUint64
		case c.Active:
			positions[key] = max(positions[key], *c.StreamOffset)
		}
	}
	for _, o := range all {
		key := [3]string{o.VHost, o.Stream, o.Name}
		next, connected := positions[key]
		positions[key] = math.MaxUint64 // an old and a new leader may both report a name
		o.Connected, o.Missed = connected, o.Missed-min(o.Missed, next-min(next, o.Next))
		if o.Missed > 0 && next != math.MaxUint64 {
			behind = append(behind, o)
		}
	}
	return behind
}

// linkStartTime is how long a link may take to start before that is a finding.
const linkStartTime = 30 * time.Second

func linkFacts(w *worker.Status) (l doctor.Link, troubled bool) {
	l = doctor.Link{VHost: w.Key.VHost, Name: w.Key.Name, Node: w.Node, Shovel: w.Key.Kind == worker.Shovel, Reason: w.Reason}
	l.Queue, _ = cmp.Or(w.Info["src_queue"], w.Info["queue"]).(string)
	l.Exchange, _ = w.Info["exchange"].(string)
	switch {
	case w.State == worker.Failed:
		l.Cause = doctor.LinkFailed
	case w.State == worker.Paused:
		l.Cause = doctor.LinkPaused
	case w.State == worker.Starting && time.Since(w.Since) >= linkStartTime:
		l.Cause, l.Reason = doctor.LinkStuck, cmp.Or(w.Reason, "it is still connecting")
	case w.Blocked == "blocked":
		l.Cause, l.Reason = doctor.LinkBlocked, "the destination has a resource alarm or a full quota"
	}
	return l, l.Cause != ""
}

// policies returns the policies that match a finding's subject, the effective one first. A missing queue or exchange gets the policies that
// it would have. A finding without either is matched by its cause, and only by operator policies, because it may concern all tenants.
func (s *outcomeSource) policies(f *doctor.Finding, operator bool) (list []*policy.Policy) {
	s.defs.View(func(t *topology.Topology) {
		switch q := t.Queue(f.VHost, f.Queue); {
		case q != nil:
			list = t.MatchingPolicies(f.VHost, operator, policy.KindOf(q.Arguments), f.Queue)
		case f.Queue != "":
			list = t.MatchingPolicies(f.VHost, operator, policy.ClassicQueue, f.Queue)
		case f.Exchange != "":
			list = t.MatchingPolicies(f.VHost, operator, policy.Exchange, f.Exchange)
		case f.Cause != "" && operator:
			list = t.MatchingPolicies(cmp.Or(f.VHost, "/"), true, policy.ClassicQueue, f.CauseName())
		}
	})
	return list
}

// silencedBy returns the name of the policy that silences a finding, or "".
func (s *outcomeSource) silencedBy(f *doctor.Finding) string {
	for _, operator := range [...]bool{true, false} {
		if list := s.policies(f, operator); len(list) > 0 && list[0].Silences(f.Kind) {
			return list[0].Origin(policy.SilenceKey)
		}
	}
	return ""
}
