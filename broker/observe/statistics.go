package observe

import (
	"context"
	"math"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Queue holds the statistics of a queue that this node leads.
type Queue struct {
	leader.Figures
	Sampled stats.Figures // uses stats.QueueSchema
	Served  float64       // fraction of recent time in which no message waited for a consumer
	Changed int64         // Unix time after which the queue is known to have had no activity
	Polling *Polling      `json:",omitempty"` // nil unless workers serve the queue with basic.get

	// DuplicatesSinceRemoval counts the duplicates that a queue with unique jobs has dropped under this leader since a message last left it.
	DuplicatesSinceRemoval uint64 `json:",omitempty"`

	RecentLosses map[queue.Counter]uint64 // the messages lost within the LossWindow, while this node was the leader
}

// Queues returns statistics for the given queues, in no particular order. It omits queues that this node does not lead.
func (r *Recorder) Queues(ctx context.Context, ids []queue.ID, ranges *stats.Ranges) []Queue {
	return r.sampled(ctx, ranges, func(e *leader.Engine) ([]leader.Figures, error) { return e.StatsOf(ctx, ids) })
}

// AllQueues returns statistics for the queues led by this node. It omits queues that have never been used.
func (r *Recorder) AllQueues(ctx context.Context) []Queue {
	return r.sampled(ctx, &stats.Ranges{}, func(e *leader.Engine) ([]leader.Figures, error) { return e.All(ctx) })
}

// Values evaluates a metric for each queue led by this node, and returns the nonzero results in no particular order. If the metric reads
// OldestReady or OldestUnacked, ages must be true.
func (r *Recorder) Values(ctx context.Context, ages bool, of func(group uint64, f *leader.Figures) float64) []leader.Value {
	if ages {
		return r.values(ctx, Column{Kind: Age, Of: of})
	}
	return r.values(ctx, Column{Kind: Figure, Of: of})
}

// Rates returns the per-second rate of a stats.QueueSchema column for each queue led by this node. It omits zero rates.
func (r *Recorder) Rates(ctx context.Context, column int) []leader.Value {
	return r.values(ctx, Column{Kind: Rate, Sampled: column})
}

// Capacities returns the consumer capacity (Queue.Served) of each queue led by this node. It omits zero values.
func (r *Recorder) Capacities(ctx context.Context) []leader.Value {
	return r.values(ctx, Column{Kind: Capacity})
}

func (r *Recorder) values(ctx context.Context, c Column) (list []leader.Value) {
	for _, g := range r.Column(ctx, c) {
		list = append(list, g.Values...)
	}
	return list
}

// backlogOf encodes the inputs of Recorder.served in one metric. It returns 0 if the queue has no consumers. Otherwise, it returns the
// ready count plus 1, or -(lag + 1) for a stream.
func backlogOf(_ uint64, f *leader.Figures) float64 {
	switch {
	case f.Consumers == 0:
		return 0
	case f.IsStream:
		return -(float64(f.Unread) + 1)
	}
	return float64(f.Ready) + 1
}

// sampled combines the current statistics of the queues that read returns for each engine with their recorded samples and rates.
func (r *Recorder) sampled(ctx context.Context, ranges *stats.Ranges, read func(*leader.Engine) ([]leader.Figures, error)) []Queue {
	engines, lists, total := r.cfg.Engines(), make(map[uint64][]leader.Figures), 0
	for group, e := range engines {
		if list, err := read(e); err == nil {
			lists[group], total = list, total+len(list)
		}
	}
	queues, groups := make([]Queue, 0, total), make([]uint64, 0, total)
	for group, list := range lists {
		for i := range list {
			queues, groups = append(queues, Queue{Figures: list[i]}), append(groups, group)
		}
	}
	if ranges.Any() && total > 0 {
		r.refresh(ctx) // afterwards, a queue without a record is known not to have changed
	}
	r.with(ctx, func() {
		for i, group := range groups {
			r.addSamples(&queues[i], group, engines[group], ranges)
		}
	})
	return queues
}

// recordOf returns a queue's record under the leadership of the given engine, or nil if it has none.
func (r *Recorder) recordOf(id queue.ID, group uint64, e *leader.Engine) *record {
	if !r.leads.unchanged(group, e) { // this leadership has not been polled, so a record is from an earlier one
		return nil
	}
	return r.queues[id]
}

func (r *Recorder) addSamples(to *Queue, group uint64, e *leader.Engine, ranges *stats.Ranges) {
	q, since := r.recordOf(to.Queue, group, e), r.leads.since(group, e)
	to.RecentLosses = r.losses.of(to.Queue)
	to.Served = r.served(q, backlogOf(0, &to.Figures))
	if q == nil && !ranges.Any() {
		to.Changed, to.Sampled.Incomplete = since, since >= r.second
		return
	}
	row := to.Row()
	if q == nil { // the queue has not changed since this node became its leader
		q = r.newRecord(group, since, row)
	}
	to.Changed, to.Polling = q.lastChange(), q.polls.at(r.second)
	to.DuplicatesSinceRemoval = q.duplicates.sinceRemoval(&to.Figures)
	to.Sampled = q.Figures(stats.QueueSchema, row, r.second, ranges)
	to.Sampled.Now = nil // the current values are already in Figures
}

// The indexes of messages_ready and of the published messages in stats.QueueSchema.
const readyColumn, publishedColumn = 1, 3

// served returns RabbitMQ's consumer_capacity: the fraction of recent time in which no message waited, or 0 without consumers. backlog is
// the result of backlogOf.
//
// A stream's messages stay ready, and its leader learns the consumers' positions with a delay. Its capacity is therefore 1 if the lag is at
// most the number of recently published messages, and otherwise 0.
func (r *Recorder) served(q *record, backlog float64) float64 {
	var recent float64
	switch {
	case backlog == 0:
		return 0
	case q != nil && backlog > 0:
		return q.Without(readyColumn, r.second)
	case q != nil:
		recent = q.Rate(stats.QueueSchema, publishedColumn, r.second) * stats.RateWindow
	}
	if waiting := math.Abs(backlog) - 1; waiting > recent {
		return 0
	}
	return 1
}

// VHost holds a virtual host's statistics on this node.
type VHost struct {
	Name     string
	Lengths  stats.Figures // stats.LengthSchema, for the queues that this node leads
	Activity stats.Figures // stats.VHostSchema, for this node's clients
	Disk     stats.Figures // uses stats.DiskSchema
	Backlog  stats.Figures // BacklogSchema, for the same queues as Lengths; older nodes send no values
}

// Add adds the statistics of another node or virtual host.
func (v *VHost) Add(w *VHost) {
	v.Lengths.Add(&w.Lengths)
	v.Activity.Add(&w.Activity)
	v.Disk.Add(&w.Disk)
	v.Backlog.Add(&w.Backlog)
}

// Totals holds the node-wide statistics.
type Totals struct {
	VHosts      []VHost
	Churn       stats.Figures // uses stats.ChurnSchema
	Connections int
	Channels    int
	Consumers   int
	Sizes       stats.SizeTally // sizes of published messages
	Coverage    Coverage
}

// Totals returns this node's aggregate statistics. It polls the queues first, so the result is up to date.
func (r *Recorder) Totals(ctx context.Context, ranges *stats.Ranges) Totals {
	return r.totals(ctx, ranges, func() (list []VHost) {
		r.cfg.Stats.VHosts.All(func(name string, v *stats.VHost) { list = append(list, r.vhost(name, v, ranges)) })
		return list
	})
}

// TotalsOf is like Totals, but includes only the given virtual hosts. If sum is set, it returns their sum under the first name.
func (r *Recorder) TotalsOf(ctx context.Context, vhosts []string, sum bool, ranges *stats.Ranges) Totals {
	return r.totals(ctx, ranges, func() (list []VHost) {
		for _, name := range vhosts {
			switch v := r.cfg.Stats.VHosts.Find(name); {
			case v == nil:
			case !sum:
				list = append(list, r.vhost(name, v, ranges))
			default:
				if list == nil {
					list = []VHost{{Name: vhosts[0]}}
				}
				list[0].Add(new(r.vhost(name, v, ranges)))
			}
		}
		return list
	})
}

func (r *Recorder) vhost(name string, v *stats.VHost, ranges *stats.Ranges) VHost {
	row := lengthRow(r.lengths[name])
	lengths := r.openVHost(v).Lengths.Figures(vhostLengthSchema, row, r.second, ranges)
	growth := v.Growth.Figures(vhostLengthSchema, row, r.second, &stats.Ranges{})
	lengths.From, lengths.To = growth.From, growth.To
	lengths, backlog := splitLengths(lengths)
	return VHost{
		Name:     name,
		Lengths:  lengths,
		Backlog:  backlog,
		Activity: v.History.Figures(stats.VHostSchema, v.Row(), r.second, ranges),
		Disk:     v.Disk.History.Figures(stats.DiskSchema, v.Disk.Row(), r.second, ranges),
	}
}

// totals calls vhosts on the Run goroutine.
func (r *Recorder) totals(ctx context.Context, ranges *stats.Ranges, vhosts func() []VHost) (t Totals) {
	n := r.cfg.Stats
	r.refresh(ctx)
	r.with(ctx, func() {
		t.Coverage, t.VHosts = r.coverage(ranges), vhosts()
		t.Churn = r.churnFigures(ranges)
	})
	t.Connections = int(n.Churn(stats.ConnectionCreated) - n.Churn(stats.ConnectionClosed))
	t.Channels = int(n.Churn(stats.ChannelCreated) - n.Churn(stats.ChannelClosed))
	t.Consumers, t.Sizes = int(n.TotalConsumers()), n.TotalSizes()
	return t
}

// Churn returns only Totals.Churn, which needs no poll of the queues.
func (r *Recorder) Churn(ctx context.Context, ranges *stats.Ranges) (f stats.Figures) {
	r.with(ctx, func() { f = r.churnFigures(ranges) })
	return f
}

func (r *Recorder) churnFigures(ranges *stats.Ranges) stats.Figures {
	churns := r.cfg.Stats.Churns()
	return r.churn.Figures(stats.ChurnSchema, churns[:], r.second, ranges)
}

// Exchange holds an exchange's statistics on this node.
type Exchange struct {
	stats.ExchangeName
	Sampled stats.Figures // uses stats.ExchangeSchema
}

// Exchanges returns the exchanges that received publishes through this node, in no particular order. An empty vhost
// selects all virtual hosts.
func (r *Recorder) Exchanges(ctx context.Context, vhost string, ranges *stats.Ranges) (list []Exchange) {
	r.with(ctx, func() {
		r.cfg.Stats.Exchanges.All(func(name stats.ExchangeName, x *stats.Exchange) {
			if vhost == "" || vhost == name.VHost {
				list = append(list, r.exchange(name, x, ranges))
			}
		})
	})
	return list
}

// NamedExchanges is like Exchanges, but includes only the given exchanges.
func (r *Recorder) NamedExchanges(ctx context.Context, names []stats.ExchangeName, ranges *stats.Ranges) (list []Exchange) {
	r.with(ctx, func() {
		for _, name := range names {
			if x := r.cfg.Stats.Exchanges.Find(name); x != nil {
				list = append(list, r.exchange(name, x, ranges))
			}
		}
	})
	return list
}

func (r *Recorder) exchange(name stats.ExchangeName, x *stats.Exchange, ranges *stats.Ranges) Exchange {
	return Exchange{name, r.counters(&x.History, stats.ExchangeSchema).Figures(stats.ExchangeSchema, x.Row(), r.second, ranges)}
}

// Second returns the last sampled second, which is the reference time for rates and samples.
func (r *Recorder) Second(ctx context.Context) (second int64) {
	r.with(ctx, func() { second = r.second })
	return second
}

// Machine returns the process statistics, in NodeSchema order.
func (r *Recorder) Machine(ctx context.Context, now []uint64, ranges *stats.Ranges) (f stats.Figures) {
	f.Now = now
	r.with(ctx, func() { f = r.machine.Figures(NodeSchema, now, r.second, ranges) })
	return f
}
