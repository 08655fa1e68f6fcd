// Package observe samples statistics for one node's queues, virtual hosts, exchanges and clients, and keeps the recent samples.
//
// The Recorder records changes once per second. It does not poll idle objects, and stores nothing for objects that were never used. The
// caller is responsible for presenting the statistics and aggregating them across nodes.
package observe

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Config sets a Recorder's data sources and sample retention.
type Config struct {
	Stats    *stats.Node
	Engines  func() map[uint64]*leader.Engine // running engines, by group
	Clients  func() *core.Broker              // returns nil until the node serves clients
	Machine  func() []uint64                  // returns the process metrics, in NodeSchema order
	HasVHost func(name string) bool           // if nil, every vhost is assumed to exist

	// Global is the sample retention for the node and its virtual hosts (default 1 hour). Detailed is the retention for individual objects
	// (default 10 minutes). The samples needed for rates are always kept. If more than Busy queues of one group change within a second
	// (default 10,000), those queues keep only the samples needed for rates.
	Global, Detailed stats.Retention
	Busy             int
}

// The default sample retention. It covers the charts of RabbitMQ's management UI, which show the last minute in steps of 5 s.
var (
	DefaultGlobal   = stats.Retention{{Age: 60, Step: 1}, {Age: 600, Step: 5}, {Age: 3600, Step: 60}}
	DefaultDetailed = stats.Retention{{Age: 60, Step: 1}, {Age: 600, Step: 10}}
)

// NodeSchema lists the process metrics that are sampled for a node.
var NodeSchema = stats.Schema{
	{Name: "mem_used", Family: stats.NodeStats, Falls: true}, {Name: "fd_used", Family: stats.NodeStats, Falls: true},
	{Name: "sockets_used", Family: stats.NodeStats, Falls: true}, {Name: "proc_used", Family: stats.NodeStats, Falls: true},
	{Name: "disk_free", Family: stats.NodeStats, Falls: true}, {Name: "gc_num", Family: stats.NodeStats},
	{Name: "gc_bytes_reclaimed", Family: stats.NodeStats}, {Name: "context_switches", Family: stats.NodeStats},
	{Name: "cpu_time", Family: stats.NodeStats}, // milliseconds, summed over all cores
}

// Recorder samples one node.
type Recorder struct {
	cfg     Config
	queries chan query

	global, detailed stats.Retention // extended by Retention.WithRates

	// Owned by the Run goroutine.
	second  int64 // the last complete second that was sampled
	queues  map[queue.ID]*record
	lengths lengths // message counts per virtual host, summed over the queues that this node leads
	leads   leadership
	losses  recentLosses
	churn   *stats.History
	machine *stats.History
}

// record holds the samples of a queue that has had activity.
type record struct {
	stats.History        // uses stats.QueueSchema
	group         uint64 // the queue's last known group
}

// query is a request to the Run goroutine, which owns the samples.
type query struct {
	f    func()
	done chan struct{}
}

// New makes a Recorder; Run starts it.
func New(cfg Config) *Recorder {
	if cfg.Global == nil {
		cfg.Global = DefaultGlobal
	}
	if cfg.Detailed == nil {
		cfg.Detailed = DefaultDetailed
	}
	if cfg.Busy == 0 {
		cfg.Busy = 10_000
	}
	return &Recorder{
		cfg: cfg, global: cfg.Global.WithRates(), detailed: cfg.Detailed.WithRates(),
		queries: make(chan query), queues: make(map[queue.ID]*record), lengths: make(lengths),
		churn: new(stats.History), machine: new(stats.History), losses: make(recentLosses),
	}
}

// Run takes samples at the start of every second until ctx is done.
func (r *Recorder) Run(ctx context.Context) error {
	r.sample(ctx, time.Now().Unix()-1)
	timer := time.NewTimer(untilNext(time.Now()))
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			r.sample(ctx, time.Now().Unix()-1)
			timer.Reset(untilNext(time.Now()))
		case a := <-r.queries:
			a.f()
			close(a.done)
		}
	}
}

// Retention returns Config.Global and Config.Detailed.
func (r *Recorder) Retention() (global, detailed stats.Retention) {
	return r.cfg.Global, r.cfg.Detailed
}

func untilNext(now time.Time) time.Duration {
	return now.Truncate(time.Second).Add(time.Second).Sub(now)
}

// with calls f on the Run goroutine and waits for it. It returns false if ctx is done before f starts. Once f has started, cancellation is
// ignored, because f writes to the caller's variables.
func (r *Recorder) with(ctx context.Context, f func()) bool {
	a := query{f, make(chan struct{})}
	select {
	case r.queries <- a:
		<-a.done
		return true
	case <-ctx.Done():
		return false
	}
}

// machineEvery is the sampling interval for process metrics, in seconds. They are more expensive to collect than other metrics.
const machineEvery = 5

// sample records all statistics as of the end of the given second.
func (r *Recorder) sample(ctx context.Context, second int64) {
	r.second = second
	r.pollQueues(ctx, second)
	r.losses.expire(second)
	if l := r.cfg.Clients(); l != nil {
		l.Sample(second, r.detailed)
	}
	n := r.cfg.Stats
	n.Exchanges.All(func(_ stats.ExchangeName, x *stats.Exchange) { x.History.Add(second, x.Row(), r.detailed) })
	n.VHosts.All(func(name string, v *stats.VHost) {
		v.History.Add(second, v.Row(), r.global)
		v.Disk.History.Add(second, v.Disk.Row(), r.global)
		v.Lengths.Add(second, lengthRow(r.lengths[name]), r.global)
	})
	churns := n.Churns()
	r.churn.Add(second, churns[:], r.global)
	if r.cfg.Machine != nil && second%machineEvery == 0 {
		r.machine.Add(second, r.cfg.Machine(), r.global)
	}
	if second%sweepEvery == 0 {
		r.sweep()
	}
}

// pollQueues samples the queues that have changed since the last poll.
func (r *Recorder) pollQueues(ctx context.Context, second int64) {
	clear(r.lengths)
	leads := make(map[uint64]led)
	for group, e := range r.cfg.Engines() {
		changed, vhosts, err := e.Changed(ctx)
		if err != nil {
			continue // leadership was lost
		}
		if !r.leads.unchanged(group, e) {
			r.forgetQueues(func(of uint64) bool { return of == group }) // drop old samples, since another node may have led the group meanwhile
		}
		keep := r.detailed
		if len(changed) > r.cfg.Busy {
			keep = stats.Shortest
		}
		for i := range changed {
			r.note(group, &changed[i], second, keep)
		}
		r.lengths.add(vhosts)
		leads[group] = led{e, vhosts}
	}
	for vhost, n := range r.leads.update(leads) {
		r.watch(vhost).Shift(lengthRow(n))
	}
}

// watch ensures that a virtual host's queue lengths are sampled, even if it has no clients on this node.
func (r *Recorder) watch(vhost string) *stats.History {
	h := &r.cfg.Stats.VHosts.Of(vhost).Lengths
	h.Begin(lengthRow(leader.Length{}))
	return h
}

func (r *Recorder) note(group uint64, f *leader.Figures, second int64, keep stats.Retention) {
	if f.Gone {
		delete(r.queues, f.Queue)
		return
	}
	if f.VHost != "" && f.Ready+f.Unacked > f.Before.Ready+f.Before.Unacked {
		r.watch(f.VHost)
	}
	q := r.queues[f.Queue]
	if q == nil {
		q = new(record)
		q.Add(second-1, baselineRow(f), keep)
		r.queues[f.Queue] = q
	}
	q.group = group
	r.losses.note(group, f, second)
	q.Add(second, f.Row(), keep)
}

// baselineRow reconstructs the sample row that a queue had before this leader saw any activity on it, so that rates have a starting point.
func baselineRow(f *leader.Figures) []uint64 {
	e := &f.Events
	came := f.Ready + f.Unacked + e[stats.Ack] + e[stats.DeliverNoAck] + e[stats.GetNoAck]
	came -= min(came, f.Before.Ready+f.Before.Unacked)
	before := leader.Figures{Ready: f.Before.Ready, Unacked: f.Before.Unacked, DeadLetters: f.DeadLetters, Published: f.Published - min(came, f.Published)}
	return before.Row()
}

// Forget discards all samples.
func (r *Recorder) Forget(ctx context.Context) {
	r.with(ctx, func() {
		clear(r.queues)
		clear(r.losses)
		r.churn, r.machine = new(stats.History), new(stats.History)
		n := r.cfg.Stats
		n.Exchanges.All(func(_ stats.ExchangeName, x *stats.Exchange) { x.History.Forget() })
		n.VHosts.All(func(name string, v *stats.VHost) {
			v.History.Forget()
			v.Disk.History.Forget()
			v.Lengths.Forget()
			v.Lengths.Begin(lengthRow(r.lengths[name]))
		})
	})
}

// sweepEvery is the interval between sweeps, in seconds. A sweep drops the samples of deleted virtual hosts and of queues now led by other
// nodes.
const sweepEvery = 60

func (r *Recorder) sweep() {
	led := r.cfg.Engines()
	r.forgetQueues(func(group uint64) bool { return led[group] == nil })
	if r.cfg.HasVHost == nil {
		return
	}
	// A deleted virtual host's queues briefly outlive it, and may have re-created its counters. Drop those counters.
	var names []string
	r.cfg.Stats.VHosts.All(func(name string, _ *stats.VHost) { names = append(names, name) })
	for _, name := range names {
		if !r.cfg.HasVHost(name) {
			r.cfg.Stats.VHosts.Forget(name)
		}
	}
}

// forgetQueues drops the queue samples of every group for which of(group) is true.
func (r *Recorder) forgetQueues(of func(group uint64) bool) {
	for id, q := range r.queues {
		if of(q.group) {
			delete(r.queues, id)
		}
	}
}

func lengthRow(n leader.Length) []uint64 { return []uint64{n.Ready + n.Unacked, n.Ready, n.Unacked} }
