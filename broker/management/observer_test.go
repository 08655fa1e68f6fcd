package management

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// This file provides fake statistics for the world fixture. The local node leads the queues with odd IDs.

// AskAll returns this node's response, plus a fake response from a node running an unknown version.
func (w *world) AskAll(ctx context.Context, question []byte) [][]byte {
	answer := w.server.Answer(ctx, question)
	w.count(&w.told, len(answer))
	return [][]byte{answer, nil, []byte("of a node from the future")}
}

func (w *world) figures(id queue.ID, r *stats.Ranges) observe.Queue {
	q := observe.Queue{Figures: leader.Figures{
		Queue: id, VHost: "/", Ready: 5, Delayed: 3, Unacked: 2, Consumers: 1, Bytes: 70, OutBytes: 20, Published: 10 * uint64(id),
		Events: stats.Tally{stats.Deliver: 9, stats.GetNoAck: 1, stats.Ack: 3},
		Details: leader.Details{
			Returns: leader.Returns{3, 0, 1}, Latency: 1500 * time.Microsecond, Returned: 1, Priorities: map[uint8]uint64{0: 4, 9: 1},
			NextRetry: time.UnixMilli(1_000_000), LastRetry: time.UnixMilli(2_000_000),
		},
	}}
	q.Sampled = w.moved(stats.QueueSchema, q.Row(), r)
	q.Sampled.Now = nil
	return q
}

// moved returns statistics in which every value grows by 1 per second.
func (w *world) moved(s stats.Schema, now []uint64, r *stats.Ranges) stats.Figures {
	h := new(stats.History)
	for second := range int64(11) {
		row := make([]uint64, len(now))
		for i := range now {
			row[i] = now[i] + uint64(second)
		}
		h.Add(1000+second, row, observe.DefaultDetailed)
	}
	return h.Figures(s, now, 1010, r)
}

func (w *world) Retention() (global, detailed stats.Retention) {
	return stats.Retention{{Age: 60, Step: 5}, {Age: 86400, Step: 1200}}, observe.DefaultDetailed
}

func (w *world) Queues(_ context.Context, ids []queue.ID, r *stats.Ranges) (list []observe.Queue) {
	w.count(&w.looked, len(ids))
	for _, id := range ids {
		if i := slices.IndexFunc(w.all, func(q observe.Queue) bool { return q.Queue == id }); i >= 0 {
			list = append(list, w.all[i])
		} else if id%2 == 1 {
			list = append(list, w.figures(id, r))
		}
	}
	return list
}

func (w *world) Heads(_ context.Context, ids []queue.ID) map[queue.ID]int64 {
	w.count(&w.heads, len(ids))
	stamps := make(map[queue.ID]int64)
	for _, id := range ids {
		if id == 1 {
			stamps[id] = 1700000000
		}
	}
	return stamps
}

func (w *world) AllQueues(ctx context.Context) []observe.Queue {
	if w.all != nil {
		return w.all
	}
	var ids []queue.ID
	for id := range w.top.LastID() {
		if w.top.QueueByID(id+1) != nil {
			ids = append(ids, id+1)
		}
	}
	return w.Queues(ctx, ids, &stats.Ranges{})
}

func (w *world) Values(ctx context.Context, ages bool, of func(uint64, *leader.Figures) float64) []leader.Value {
	var f leader.Figures // reused for all queues
	return w.values(ctx, func(q *observe.Queue) float64 {
		f = q.Figures
		if !ages {
			f.OldestReady, f.OldestUnacked = time.Time{}, time.Time{}
		}
		return of(w.top.QueueByID(q.Queue).Group, &f)
	})
}
func (w *world) values(ctx context.Context, of func(*observe.Queue) float64) (list []leader.Value) {
	all := w.AllQueues(ctx)
	for i := range all {
		if v := of(&all[i]); v != 0 {
			list = append(list, leader.Value{Queue: all[i].Queue, Value: v})
		}
	}
	return list
}

func (w *world) Rates(ctx context.Context, column int) []leader.Value {
	return w.values(ctx, func(q *observe.Queue) float64 { return q.Sampled.Rate(stats.QueueSchema, column) })
}

func (w *world) Column(ctx context.Context, c observe.Column) map[uint64]leader.Column {
	var values []leader.Value
	switch c.Kind {
	case observe.Figure, observe.Age:
		values = w.Values(ctx, c.Kind == observe.Age, c.Of)
	case observe.Rate:
		values = w.Rates(ctx, c.Sampled)
	case observe.IdleSince:
		values = w.values(ctx, func(q *observe.Queue) float64 { return float64(q.Changed) })
		values = slices.DeleteFunc(values, func(v leader.Value) bool { return !observe.Idle(int64(v.Value), time.Now()) })
	case observe.Capacity:
		values = w.values(ctx, func(q *observe.Queue) float64 { return q.Served })
	case observe.Average:
		values = w.values(ctx, func(q *observe.Queue) float64 { return q.At(c.Sampled) })
	case observe.RecentLosses:
		values = w.values(ctx, func(q *observe.Queue) float64 { return float64(len(q.RecentLosses)) })
	case observe.HeadTimestamp:
		values = []leader.Value{{Queue: 1, Value: 1700000000}}
	}
	groups := make(map[uint64]leader.Column)
	for _, v := range values {
		if q := w.top.QueueByID(v.Queue); q != nil {
			groups[q.Group] = leader.Column{Values: append(groups[q.Group].Values, v)}
		}
	}
	return groups
}

func (w *world) Totals(_ context.Context, r *stats.Ranges) observe.Totals {
	row := func(s stats.Schema) []uint64 { return make([]uint64, len(s)) }
	var backlog stats.Figures
	if !w.withoutBacklog {
		backlog = w.moved(observe.BacklogSchema, []uint64{3}, r)
	}
	return observe.Totals{
		VHosts: []observe.VHost{{
			Name: "/", Lengths: w.moved(stats.LengthSchema, []uint64{7, 5, 2}, r), Activity: w.moved(stats.VHostSchema, row(stats.VHostSchema), r),
			Disk: w.moved(stats.DiskSchema, []uint64{20, 30}, r), Backlog: backlog,
		}},
		Churn: w.moved(stats.ChurnSchema, row(stats.ChurnSchema), r), Connections: len(w.clients), Consumers: len(w.consumers), Sizes: stats.SizeTally{Classes: [9]uint64{3, 1}},
	}
}

func (w *world) Exchanges(_ context.Context, _ string, r *stats.Ranges) []observe.Exchange {
	return []observe.Exchange{{ExchangeName: stats.ExchangeName{VHost: "/"}, Sampled: w.moved(stats.ExchangeSchema, []uint64{3, 4}, r)}}
}

func (w *world) Forget(context.Context) { w.forgot++ }

func (w *world) Second(context.Context) int64 { return 1010 }

func (w *world) Machine(_ context.Context, now []uint64, r *stats.Ranges) stats.Figures {
	return w.moved(observe.NodeSchema, now, r)
}

// local implements Local.
type local struct{ *world }

func (w local) Connections(name string, _ int64, _ *stats.Ranges) []Connection {
	list := slices.DeleteFunc(slices.Clone(w.clients), func(c Connection) bool { return name != "" && c.Name != name })
	w.count(&w.described, len(list))
	return list
}
func (w local) Owners(ids []string) (list []Owner) {
	for _, id := range ids {
		if id != w.lostOwner {
			list = append(list, Owner{ID: id, ConnectionDetails: ConnectionDetails{Name: "connection " + id}})
		}
	}
	return list
}
func (w local) Consumers(vhost string) (list []Consumer) {
	for _, c := range w.consumers {
		if vhost == "" || vhost == c.Queue.VHost {
			list = append(list, c)
		}
	}
	return list
}
func (w local) Publishers(to queue.ID) int                      { return int(to) + 1 }
func (w local) Channels(string, int64, *stats.Ranges) []Channel { return w.channels }
func (w local) Sessions(string) []Session                       { return w.amqpSessions }
func (w local) Node() (Node, []uint64)                          { return w.node, make([]uint64, len(observe.NodeSchema)) }
func (w local) Memory() Memory {
	return Memory{Node: "n1", Binary: 50, OtherProc: 1, AllocatedUnused: 9, Allocated: 60, Total: 1000, ReservedUnallocated: 940}
}
func (w local) Sight() LocalView { return w.sight }
func (w local) Log(after uint64, most int) ([]string, uint64) {
	return []string{fmt.Sprintf("%d lines after %d", most, after)}, 12 + w.logged.Load()
}
func (w local) Rebalance() { w.rebalanced++ }
