package management

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// nodeFacts is one node's response to nodequery.Diagnosis. Its field names, and those of the types in it, are sent between nodes.
type nodeFacts struct {
	Node       string
	Queues     []queueFacts // only the troubled ones
	Unroutable []doctor.Unroutable
	Outcomes   *nodeOutcomes    // nil from a node of release 0.3.0
	Holders    []*doctor.Holder `json:",omitempty"`
	Unchecked  int              `json:",omitempty"` // queues with a symptom that the node's limits left out; 0 from a node of release 0.4.0
	Warnings   []string         `json:",omitempty"` // of the command-line tools
}

type queueFacts struct {
	ID     queue.ID
	Length uint64
	Facts  doctor.Queue
}

// maxLoopChecks limits the queues per node whose messages are scanned for their requeue counts.
const maxLoopChecks = 20

// localFacts examines the queues that this node leads, and the outcomes of its clients' requests.
func (s *stuckAPI) localFacts(ctx context.Context, req *nodequery.Request) nodeFacts {
	second := s.observer.Second(ctx)
	perSecond := stats.Range{Last: second, Step: 1, Count: doctor.Window + 1}
	f := nodeFacts{Node: s.nodes.Self(), Outcomes: s.outcomes.local(s.nodes.Self(), req), Holders: localHolders(s.clients(ctx), req)}
	f.Unroutable = f.Outcomes.unroutable()
	all := scanBacklogs(ctx, s.observer)
	groupIDs := all.idsByGroup()
	ids, looping, unchecked := s.suspects(ctx, req, second, all, groupIDs)
	f.Unchecked, f.Warnings = unchecked, s.audit.ToolWarnings()
	queues := s.observer.Queues(ctx, ids, &stats.Ranges{stats.Lengths: perSecond, stats.Rates: perSecond})
	facts, unconsumed := make([]doctor.Queue, len(queues)), make(map[queue.ID]unconsumedQueue)
	for i := range queues {
		q := &queues[i]
		q.Ledger = cmp.Or(q.Ledger, new(queue.Ledger))
		var deadLetters bool
		facts[i], deadLetters = s.queueFacts(q, groupIDs)
		facts[i].Looping = looping[q.Queue]
		if q.Consumers == 0 && q.Ledger.Count(queue.CountAcknowledged) == 0 && facts[i].Troubled() {
			unconsumed[q.Queue] = unconsumedQueue{&facts[i], deadLetters}
		}
	}
	readPurposes(ctx, s.observer, unconsumed)
	for i, q := range queues {
		if facts[i].Troubled() {
			f.Queues = append(f.Queues, queueFacts{q.Queue, q.Ready + q.Unacked, facts[i]})
		}
	}
	return f
}

// suspects selects the worst queues by each symptom, so that only a bounded number of histories is read. It also counts the looping
// messages of the queues with the most redeliveries. unchecked is the number of queues whose symptoms will not all be examined.
func (s *stuckAPI) suspects(
	ctx context.Context, req *nodequery.Request, second int64, all backlogs, groupIDs idsByGroup,
) (ids []queue.ID, looping map[queue.ID]uint64, unchecked int) {
	var skipped []queue.ID
	add := func(values []leader.Value) {
		worst, rest := s.worstQueues(values, req)
		ids, skipped = append(ids, worst...), append(skipped, rest...)
	}
	column := func(c observe.Column) (values []leader.Value) {
		for _, g := range s.observer.Column(ctx, c) {
			values = append(values, g.Values...)
		}
		return slices.DeleteFunc(values, func(v leader.Value) bool { return v.Value <= 0 })
	}
	acknowledging := make(map[queue.ID]bool)
	for _, v := range s.observer.Rates(ctx, columnOf(stats.QueueSchema, "ack")) {
		acknowledging[v.Queue] = true
	}
	consumed := all.values(func(b *backlog) (uint64, bool) { return b.ready + b.unacked, b.consumed && !acknowledging[b.queue] })
	unconsumed := all.values(func(b *backlog) (uint64, bool) { return b.ready + b.unacked, !b.consumed })
	letters := all.values(func(b *backlog) (uint64, bool) { return b.deadLetters, true })
	growth := column(observe.Column{Kind: observe.AverageRate, Samples: stats.Range{Last: second, Step: doctor.Window / 3, Count: 2}})
	add(column(observe.Column{Kind: observe.RecentLosses}))
	add(all.values(func(b *backlog) (uint64, bool) { return 1, b.copying }))
	for _, values := range append(jobSuspects(all, groupIDs), consumed, unconsumed, growth, letters) {
		add(s.withoutStreams(values))
	}
	// The queues beyond this limit are not unchecked, because a note does not affect the verdict.
	noted, _ := s.worstQueues(all.values(func(b *backlog) (uint64, bool) { return 1, b.jobs.dropsRunning }), req)
	ids = append(ids, noted...)
	looping = make(map[queue.ID]uint64)
	rates := s.withoutStreams(s.observer.Rates(ctx, columnOf(stats.QueueSchema, "redeliver")))
	redelivering := s.largest(rates, req.VHosts, len(rates))
	scanned := min(maxLoopChecks, len(redelivering))
	for _, q := range redelivering[:scanned] {
		ids = append(ids, q.id)
		for _, one := range s.observer.Queues(ctx, []queue.ID{q.id}, &stats.Ranges{}) { // only a query for one queue has Returns
			for _, n := range one.Returns[slices.Index(leader.ReturnBounds[:], doctor.LoopRequeues-1)+1:] {
				looping[q.id] += n
			}
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	skipped = slices.DeleteFunc(skipped, func(id queue.ID) bool { // selected by another symptom
		_, selected := slices.BinarySearch(ids, id)
		return selected
	})
	for _, q := range redelivering[scanned:] { // no other symptom makes up for the scan
		skipped = append(skipped, q.id)
	}
	slices.Sort(skipped)
	return ids, looping, len(slices.Compact(skipped))
}

func (s *stuckAPI) withoutStreams(values []leader.Value) []leader.Value {
	s.defs.View(func(t *topology.Topology) {
		values = slices.DeleteFunc(values, func(v leader.Value) bool {
			q := t.QueueByID(v.Queue)
			return q == nil || q.Arguments["x-queue-type"] == "stream"
		})
	})
	return values
}

// worstQueues is like largest, but has a second limit for the queues whose symptoms may be intended or silenced, so that they cannot hide
// the others. rest holds the queues beyond the limits.
func (s *stuckAPI) worstQueues(values []leader.Value, req *nodequery.Request) (ids, rest []queue.ID) {
	all := s.largest(values, req.VHosts, len(values))
	var others, intended int
	for batch := range slices.Chunk(all, targetScanBatch) {
		s.defs.View(func(t *topology.Topology) {
			for i := range batch {
				switch q := t.QueueByID(batch[i].id); {
				case q == nil:
				case others >= req.Limit:
					rest = append(rest, q.ID)
				case !mayBeIntended(t, q):
					others, ids = others+1, append(ids, q.ID)
				case intended < req.Limit:
					intended, ids = intended+1, append(ids, q.ID)
				default:
					rest = append(rest, q.ID)
				}
			}
		})
	}
	return ids, rest
}

// queueFacts converts a queue's statistics, and reports whether the queue has a dead-letter exchange. A deleted queue has no facts.
func (s *stuckAPI) queueFacts(q *observe.Queue, groupIDs idsByGroup) (f doctor.Queue, deadLetters bool) {
	var def *topology.Queue
	var settings queue.Settings
	var jobs doctor.Jobs
	s.defs.View(func(t *topology.Topology) {
		if def = t.QueueByID(q.Queue); def != nil {
			settings = t.Settings(def)
			jobs = jobFacts(t, def, q, groupIDs)
		}
	})
	if def == nil {
		return f, false
	}
	f = doctor.Queue{
		VHost: def.VHost, Name: def.Name, Paused: def.Paused, Copying: q.Copying, WindowLimit: q.WindowLimit, Parks: parks(&settings, q.Ledger),
		Consumers: q.Consumers, Delayed: q.Delayed, Discarded: map[string]uint64{}, LostLetters: map[string]uint64{}, Jobs: jobs,
	}
	f.Polling, f.Unread = pollingFacts(q, &settings), isUnread(def, q)
	f.Parks = f.Parks || (f.Unread && isBounded(&settings))
	if !def.Stream() {
		f.Samples, f.Unknown = samplesOf(q), unknownSamples(q.Sampled.Gaps)
	}
	if oldest := q.Oldest(); !oldest.IsZero() {
		f.Oldest = s.now().Sub(oldest)
	}
	for counter, n := range q.RecentLosses {
		switch {
		case intendedLoss(&settings, counter):
		case f.Unread && (counter == queue.DiscardedExpired || counter == queue.DiscardedMaxLen):
		case counter.Class() == queue.ClassDiscarded:
			f.Discarded[counter.Reason()] = n
		default:
			f.LostLetters[counter.Reason()] = n
		}
	}
	return f, settings.DeadLetters
}

// samplesOf returns a queue's samples, newest first, with the current values in place of the newest. It returns nil without samples.
func samplesOf(q *observe.Queue) []doctor.Sample {
	if len(q.Sampled.Samples) != len(stats.QueueSchema) {
		return nil
	}
	samples, now := make([]doctor.Sample, doctor.Window+1), q.Row()
	fill := func(name string, field func(*doctor.Sample) *uint64) {
		c := columnOf(stats.QueueSchema, name)
		for i, v := range q.Sampled.Samples[c] {
			*field(&samples[i]) = v
		}
		*field(&samples[0]) = now[c]
	}
	fill("messages_ready", func(s *doctor.Sample) *uint64 { return &s.Ready })
	fill("messages_unacknowledged", func(s *doctor.Sample) *uint64 { return &s.Unacked })
	fill("messages_dlx", func(s *doctor.Sample) *uint64 { return &s.DeadLetters })
	fill("publish", func(s *doctor.Sample) *uint64 { return &s.Published })
	fill("deliver_get", func(s *doctor.Sample) *uint64 { return &s.Delivered })
	fill("redeliver", func(s *doctor.Sample) *uint64 { return &s.Redelivered })
	fill("ack", func(s *doctor.Sample) *uint64 { return &s.Acked })
	fill("get_empty", func(s *doctor.Sample) *uint64 { return &s.EmptyGets })
	return samples
}

// unknownSamples returns the number of oldest samples that the rules must not use. A busy node may skip a sample or two. That hides no
// traffic, because the counters are cumulative, so the history continues beyond such a gap.
func unknownSamples(gaps stats.Gaps) int {
	const maxSkipped = 2
	oldest := 0 // the newest sample holds the current values
	for i := 1; i <= doctor.Window && i <= oldest+1+maxSkipped; i++ {
		if !gaps.Has(stats.Lengths, i) && !gaps.Has(stats.Rates, i) {
			oldest = i
		}
	}
	return doctor.Window - oldest
}

// rate returns the rate of one of the channel's message_stats.
func (c *Channel) rate(name string) float64 {
	v, _ := api.FieldAt(reflect.ValueOf(c.MessageStats), name+"_details.rate").(float64)
	return v
}

// backlog is the state of a queue that holds messages, dead letters or deduplication IDs, or is being copied.
type backlog struct {
	queue                       queue.ID
	ready, unacked, deadLetters uint64
	consumed, copying           bool
	jobs                        jobSymptoms
}

type backlogs []backlog

// scanBacklogs lists the nonempty queues that this node leads. A pass over all queues is the largest cost of a report, so the callers
// derive all their symptoms from one.
func scanBacklogs(ctx context.Context, o Observer) backlogs {
	var mu sync.Mutex // an engine may still call the function after ctx has ended
	var list backlogs
	o.Values(ctx, false, func(group uint64, f *leader.Figures) float64 {
		if f.Ready+f.Unacked+f.DeadLetters+f.DeduplicationIDs > 0 || f.Copying || (f.Jobs != nil && f.Jobs.DropsRunning) {
			mu.Lock()
			defer mu.Unlock()
			list = append(list, backlog{f.Queue, f.Ready, f.Unacked, f.DeadLetters, f.Consumers > 0, f.Copying, jobSymptomsOf(group, f)})
		}
		return 0
	})
	mu.Lock()
	defer mu.Unlock()
	return list
}

// values returns a number of messages for each queue that matches. It omits zeros.
func (all backlogs) values(of func(*backlog) (messages uint64, matches bool)) (list []leader.Value) {
	for i := range all {
		if n, matches := of(&all[i]); matches && n > 0 {
			list = append(list, leader.Value{Queue: all[i].queue, Value: float64(n)})
		}
	}
	return list
}

const (
	targetScanAlways   = 1000 // number of queues up to which every report scans all queues
	targetScanInterval = 15 * time.Second
	targetScanBatch    = 1000 // queues per read lock, so that a scan does not hold up changes to the definitions
)

// targetScanner finds the queues whose dead-letter target does not exist. That needs every queue's effective settings, so with many queues
// it remembers the result of a scan, and only checks those queues again.
type targetScanner struct {
	mu        sync.Mutex
	scannedAt time.Time
	found     map[string][]queue.ID // by virtual host; at most maxStuck each
}

// missing returns the missing targets in the given virtual hosts.
func (s *targetScanner) missing(defs api.Catalog, vhosts []string) (list []doctor.MissingTarget) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if scanIsDue(defs, s.scannedAt) {
		s.scan(defs)
	}
	defs.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			for _, id := range s.found[vhost] {
				q := t.QueueByID(id)
				if target := missingTarget(t, q); target != "" {
					list = append(list, doctor.MissingTarget{VHost: q.VHost, Queue: q.Name, Target: target})
				}
			}
		}
	})
	return list
}

func (s *targetScanner) scan(defs api.Catalog) {
	s.scannedAt, s.found = time.Now(), make(map[string][]queue.ID)
	scanQueues(defs, func(t *topology.Topology, q *topology.Queue) {
		if len(s.found[q.VHost]) < maxStuck && missingTarget(t, q) != "" {
			s.found[q.VHost] = append(s.found[q.VHost], q.ID)
		}
	})
}

func scanIsDue(defs api.Catalog, last time.Time) bool {
	var queues int
	defs.View(func(t *topology.Topology) { queues = t.QueueCount() })
	return queues <= targetScanAlways || time.Since(last) >= targetScanInterval
}

// scanQueues calls visit for each queue that operators can see, under a read lock.
func scanQueues(defs api.Catalog, visit func(*topology.Topology, *topology.Queue)) {
	for _, vhost := range defs.VHosts(func(string) bool { return true }) {
		var all []*topology.Queue
		defs.View(func(t *topology.Topology) { all = t.Queues(vhost) })
		for batch := range slices.Chunk(all, targetScanBatch) {
			defs.View(func(t *topology.Topology) {
				for _, listed := range batch {
					if q := t.QueueByID(listed.ID); q != nil && !topology.IsReplyQueue(q.Name) {
						visit(t, q)
					}
				}
			})
		}
	}
}

// missingTarget describes the exchange or queue that q's dead-letter settings name, if it does not exist. q may be nil.
func missingTarget(t *topology.Topology, q *topology.Queue) string {
	if q == nil || q.Hidden() {
		return ""
	}
	if _, isTail := q.Tails(); isTail { // its target is missing on purpose, so that copies reach no other queue
		return ""
	}
	switch s := t.Settings(q); {
	case !s.DeadLetters:
	case s.DeadLetterExchange != "" && t.Exchange(q.VHost, s.DeadLetterExchange) == nil:
		return fmt.Sprintf("exchange %q", s.DeadLetterExchange)
	case s.DeadLetterExchange == "" && s.HasDeadLetterKey && t.Queue(q.VHost, s.DeadLetterKey) == nil:
		return fmt.Sprintf("queue %q", s.DeadLetterKey)
	}
	return ""
}
