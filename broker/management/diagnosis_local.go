package management

import (
	"context"
	"math"
	"reflect"
	"slices"
	"strings"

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
}

type queueFacts struct {
	ID     queue.ID
	Length uint64
	Facts  doctor.Queue
}

// maxLoopChecks limits the queues per node whose messages are scanned for their requeue counts.
const maxLoopChecks = 20

// localFacts examines the queues that this node leads, and the unroutable messages of its clients.
func (s *stuckAPI) localFacts(ctx context.Context, req *nodequery.Request) nodeFacts {
	second := s.observer.Second(ctx)
	perSecond := stats.Range{Last: second, Step: 1, Count: doctor.Window + 1}
	f := nodeFacts{Node: s.nodes.Self(), Unroutable: s.localUnroutable(ctx, req, second)}
	ids, looping := s.suspects(ctx, req, second)
	for _, q := range s.observer.Queues(ctx, ids, &stats.Ranges{stats.Lengths: perSecond, stats.Rates: perSecond}) {
		facts, exists := s.queueFacts(&q)
		facts.Looping = looping[q.Queue]
		if exists && facts.Troubled() {
			f.Queues = append(f.Queues, queueFacts{q.Queue, q.Ready + q.Unacked, facts})
		}
	}
	return f
}

// suspects selects the worst queues by each symptom, so that only a bounded number of histories is read. It also counts the looping
// messages of the queues with the most redeliveries.
func (s *stuckAPI) suspects(ctx context.Context, req *nodequery.Request, second int64) (ids []queue.ID, looping map[queue.ID]uint64) {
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
	var consumed, unconsumed []leader.Value
	for _, v := range s.observer.Values(ctx, false, signedBacklog) {
		if v.Value < 0 {
			unconsumed = append(unconsumed, leader.Value{Queue: v.Queue, Value: -v.Value})
		} else if !acknowledging[v.Queue] {
			consumed = append(consumed, v)
		}
	}
	growth := column(observe.Column{Kind: observe.AverageRate, Samples: stats.Range{Last: second, Step: doctor.Window / 3, Count: 2}})
	letters := column(observe.Column{Kind: observe.Figure, Of: func(_ uint64, f *leader.Figures) float64 { return float64(f.DeadLetters) }})
	for _, q := range s.largest(column(observe.Column{Kind: observe.RecentLosses}), req.VHosts, req.Limit) {
		ids = append(ids, q.id)
	}
	for _, values := range [][]leader.Value{consumed, unconsumed, growth, letters} {
		for _, q := range s.largest(s.withoutStreams(values), req.VHosts, req.Limit) {
			ids = append(ids, q.id)
		}
	}
	looping = make(map[queue.ID]uint64)
	for _, q := range s.largest(s.withoutStreams(s.observer.Rates(ctx, columnOf(stats.QueueSchema, "redeliver"))), req.VHosts, maxLoopChecks) {
		ids = append(ids, q.id)
		for _, one := range s.observer.Queues(ctx, []queue.ID{q.id}, &stats.Ranges{}) { // only a query for one queue has Returns
			for _, n := range one.Returns[slices.Index(leader.ReturnBounds[:], doctor.LoopRequeues-1)+1:] {
				looping[q.id] += n
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), looping
}

// signedBacklog returns a queue's length, negated if it has no consumers, so that one pass over all queues yields both facts.
func signedBacklog(_ uint64, f *leader.Figures) float64 {
	return math.Copysign(float64(f.Ready+f.Unacked), float64(f.Consumers-1))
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

// queueFacts converts a queue's statistics. It reports false if the queue has been deleted.
func (s *stuckAPI) queueFacts(q *observe.Queue) (f doctor.Queue, exists bool) {
	f = doctor.Queue{Consumers: q.Consumers, Delayed: q.Delayed, Samples: samplesOf(q), Discarded: map[string]uint64{}, LostLetters: map[string]uint64{}}
	if oldest := q.Oldest(); !oldest.IsZero() {
		f.Oldest = s.now().Sub(oldest)
	}
	for counter, n := range q.RecentLosses {
		if counter.Class() == queue.ClassDiscarded {
			f.Discarded[counter.Reason()] = n
		} else {
			f.LostLetters[counter.Reason()] = n
		}
	}
	s.defs.View(func(t *topology.Topology) {
		if def := t.QueueByID(q.Queue); def != nil {
			settings := t.Settings(def)
			f.VHost, f.Name, f.Paused, f.Parks, exists = def.VHost, def.Name, def.Paused, parks(&settings, q.Ledger), true
			if def.Arguments["x-queue-type"] == "stream" {
				f.Samples = nil
			}
		}
	})
	return f, exists
}

// parks reports whether a queue is meant to hold messages without a consumer. An MQTT session's queue is. So is a delay queue, which
// dead-letters its expired messages and has never been consumed from.
func parks(s *queue.Settings, l *queue.Ledger) bool {
	if l == nil {
		l = new(queue.Ledger)
	}
	delays := s.DeadLetters && (s.MessageTTL.Set || l.Count(queue.DeadLetteredExpired) > 0) && l.Count(queue.CountAcknowledged) == 0
	return delays || strings.HasPrefix(s.Name, "mqtt-subscription-")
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
	return samples
}

// localUnroutable counts the recent unroutable messages of this node's clients, and names the channels that still publish some.
func (s *stuckAPI) localUnroutable(ctx context.Context, req *nodequery.Request, second int64) (list []doctor.Unroutable) {
	ranges := stats.Ranges{stats.Rates: {Last: second - doctor.Window, Step: 1, Count: 1}}
	for _, v := range s.observer.Totals(ctx, &ranges).VHosts {
		increase := func(name string) uint64 {
			c := columnOf(stats.VHostSchema, name)
			return v.Activity.Now[c] - min(v.Activity.Now[c], v.Activity.Samples[c][0])
		}
		u := doctor.Unroutable{VHost: v.Name, Dropped: increase("drop_unroutable"), Returned: increase("return_unroutable")}
		if u.Dropped+u.Returned > 0 && slices.Contains(req.VHosts, v.Name) {
			list = append(list, u)
		}
	}
	if len(list) == 0 {
		return nil
	}
	for _, c := range s.local.Channels("", second, &stats.Ranges{}) {
		i := slices.IndexFunc(list, func(u doctor.Unroutable) bool { return u.VHost == c.VHost })
		rate := c.rate("drop_unroutable") + c.rate("return_unroutable")
		if i < 0 || rate == 0 || (req.Name != "" && req.Name != c.User) || len(list[i].Publishers) == req.Limit {
			continue
		}
		for _, conn := range s.local.Connections(c.ConnectionDetails.Name, second, &stats.Ranges{}) {
			client := doctor.Client{Connection: conn.Name, Name: conn.UserProvidedName, User: c.User, Node: c.Node, Rate: &rate}
			list[i].Publishers = append(list[i].Publishers, client)
		}
	}
	return list
}

// rate returns the rate of one of the channel's message_stats.
func (c *Channel) rate(name string) float64 {
	v, _ := api.FieldAt(reflect.ValueOf(c.MessageStats), name+"_details.rate").(float64)
	return v
}
