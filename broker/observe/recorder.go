// Package observe samples statistics for one node's queues, virtual hosts, exchanges and clients, and keeps the recent samples.
//
// The Recorder records changes once per second. It does not poll idle objects, and stores nothing for objects that were never used. The
// caller is responsible for presenting the statistics and aggregating them across nodes.
package observe

import (
	"context"
	"maps"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/wait"
)

// Config sets a Recorder's data sources and sample retention.
type Config struct {
	Stats    *stats.Node
	Engines  func() map[uint64]*leader.Engine // running engines, by group
	Clients  func() *core.Broker              // returns nil until the node serves clients
	Machine  func() []uint64                  // returns the process metrics, in NodeSchema order
	HasVHost func(name string) bool           // if nil, every vhost is assumed to exist
	Cluster  func() Cluster                   // if nil, sums over nodes are not checked for missing parts
	Groups   func() (inUse map[uint64]bool)   // has a key for each listed queue group; if nil, all groups are listed and in use

	// Global is the sample retention for the node and its virtual hosts (default 1 day). Detailed is the retention for individual objects
	// (default 10 minutes). The samples needed for rates are always kept. If more than Busy queues of one group change within a second
	// (default 10,000), those queues keep only the samples needed for rates.
	Global, Detailed stats.Retention
	Busy             int
}

// The default sample retention. It covers the charts of RabbitMQ's management UI, which show the last minute in steps of 5 s.
var (
	DefaultGlobal   = stats.Retention{{Age: 60, Step: 1}, {Age: 600, Step: 5}, {Age: 3600, Step: 60}, {Age: 28800, Step: 600}, {Age: 86400, Step: 1800}}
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
	covered *stats.History // uses coverageSchema
}

// record holds the samples of a queue that has had activity.
type record struct {
	stats.History        // uses stats.QueueSchema
	group         uint64 // the queue's last known group
	opened        int64  // the queue has not changed after this second, except as the History shows
	polls         *polls
	duplicates    *duplicates
}

func (q *record) lastChange() int64 { return max(q.Changed(), q.opened) }

// query is a request to the Run goroutine, which owns the samples.
type query struct {
	f    func() // nil for a request to poll the queues
	done chan struct{}
}

// New makes a Recorder; Run starts it.
func New(cfg Config) *Recorder {
	defaults.Set(&cfg.Global, DefaultGlobal)
	defaults.Set(&cfg.Detailed, DefaultDetailed)
	defaults.Set(&cfg.Busy, 10_000)
	return &Recorder{
		cfg: cfg, global: cfg.Global.WithRates(), detailed: cfg.Detailed.WithRates(),
		queries: make(chan query), queues: make(map[queue.ID]*record), lengths: make(lengths),
		churn: new(stats.History), machine: new(stats.History), covered: new(stats.History), losses: make(recentLosses),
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
			r.catchUp(ctx)
			timer.Reset(untilNext(time.Now()))
		case a := <-r.queries:
			r.catchUp(ctx)
			if a.f == nil {
				r.pollQueues(ctx, r.second+1)
			} else {
				a.f()
			}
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

// refresh records the latest changes of the queues. The poll does not use ctx, because the changes that a canceled poll collects are lost.
func (r *Recorder) refresh(ctx context.Context) {
	a := query{done: make(chan struct{})}
	select {
	case r.queries <- a:
	case <-ctx.Done():
		return
	}
	wait.On(ctx, a.done)
}

// catchUp samples the last complete second, unless that has been done. If the clock was set back a little, sampling waits for it. If it
// was set back far, the timestamps of the existing samples are wrong, so they are dropped.
func (r *Recorder) catchUp(ctx context.Context) {
	switch second := time.Now().Unix() - 1; {
	case second > r.second:
		r.sample(ctx, second)
	case second < r.second-stats.RateWindow:
		r.restart(second)
	}
}

// machineEvery is the sampling interval for process metrics, in seconds. They are more expensive to collect than other metrics.
const machineEvery = 5

// maxDelay is the number of seconds by which a sample may be late, for example because an engine was slow to respond. A later sample
// includes so much later activity that it would show as a spike, so its second stays unknown.
const maxDelay = 3

// sample records all statistics as of the end of the given second.
func (r *Recorder) sample(ctx context.Context, second int64) {
	n := r.cfg.Stats
	resumed := second != r.second+1
	r.second = second
	r.pollQueues(ctx, second)
	r.losses.expire(second)
	if l := r.cfg.Clients(); l != nil {
		l.Sample(second, r.detailed)
	}
	n.Exchanges.All(func(_ stats.ExchangeName, x *stats.Exchange) {
		r.counters(&x.History, stats.ExchangeSchema).Add(second, x.Row(), r.detailed)
	})
	n.VHosts.All(func(name string, v *stats.VHost) {
		r.openVHost(v)
		v.History.Add(second, v.Row(), r.global)
		v.Disk.History.Add(second, v.Disk.Row(), r.global)
		lengths := lengthRow(r.lengths[name])
		v.Lengths.Add(second, lengths, r.global)
		v.Growth.Add(second, lengths, stats.Shortest)
	})
	churns := n.Churns()
	r.counters(r.churn, stats.ChurnSchema).Add(second, churns[:], r.global)
	add := func(h *stats.History, row []uint64) {
		h.Open(&n.Timeline, second, row)
		h.Add(second, row, r.global)
	}
	add(r.covered, r.coverageRow())
	if r.cfg.Machine != nil && (resumed || second%machineEvery == 0) {
		add(r.machine, r.cfg.Machine())
	}
	if time.Now().Unix() <= second+maxDelay {
		n.Timeline.Advance(second)
	}
	if second%sweepEvery == 0 {
		r.sweep()
	}
}

// zeros is as long as the longest schema.
var zeros = make([]uint64, len(stats.VHostSchema))

// counters opens the history of counters that are created on first use, and so were 0 for as long as the node has been sampling.
func (r *Recorder) counters(h *stats.History, s stats.Schema) *stats.History {
	h.Open(&r.cfg.Stats.Timeline, 0, zeros[:len(s)])
	return h
}

func (r *Recorder) openVHost(v *stats.VHost) *stats.VHost {
	r.counters(&v.History, stats.VHostSchema)
	r.counters(&v.Disk.History, stats.DiskSchema)
	r.counters(&v.Lengths, vhostLengthSchema)
	r.counters(&v.Growth, vhostLengthSchema)
	return v
}

// pollQueues samples the queues that have changed since the last poll.
func (r *Recorder) pollQueues(ctx context.Context, second int64) {
	clear(r.lengths)
	leads := make(map[uint64]led)
	for group, e := range r.cfg.Engines() {
		if g, err := r.pollGroup(ctx, group, e, second); err == nil { // an error means that leadership was lost
			r.lengths.add(g.lengths)
			leads[group] = g
		}
	}
	for group := range r.leads.groups {
		if leads[group].engine == nil {
			r.forgetQueues(group)
		}
	}
	for vhost := range r.lengths {
		r.cfg.Stats.VHosts.Of(vhost) // sample the virtual host even if it has no clients on this node
	}
	for vhost, n := range r.leads.update(leads, second) {
		r.openVHost(r.cfg.Stats.VHosts.Of(vhost)).Growth.Shift(lengthRow(n))
	}
}

func (r *Recorder) pollGroup(ctx context.Context, group uint64, e *leader.Engine, second int64) (led, error) {
	changed, vhosts, err := e.Changed(ctx)
	if err != nil {
		return led{}, err
	}
	g := r.leads.groups[group]
	if g.engine != e {
		r.forgetQueues(group) // another node may have led the group meanwhile
		return r.beginGroup(ctx, group, led{engine: e, lengths: vhosts, since: second})
	}
	keep := r.detailed
	if len(changed) > r.cfg.Busy {
		keep = stats.Shortest
	}
	for i := range changed {
		r.note(group, &g, &changed[i], second, keep)
	}
	g.lengths = vhosts
	return g, nil
}

// beginGroup reads the values from which the histories of a newly led group's queues start. A queue that has not had any events under this
// leader gets a baseline, which is much smaller than a record, unless it holds unique jobs.
func (r *Recorder) beginGroup(ctx context.Context, group uint64, g led) (led, error) {
	rows, idle := make(map[queue.ID][]uint64), make(map[queue.ID]baseline)
	jobs := make(map[queue.ID]*duplicates)
	_, err := g.engine.Values(ctx, false, func(f *leader.Figures) float64 {
		if hasUniqueJobs(f) && f.Ready+f.Unacked > 0 {
			rows[f.Queue], jobs[f.Queue] = f.Row(), jobs[f.Queue].note(f)
		} else if f.Events != (stats.Tally{}) {
			rows[f.Queue] = f.Row()
		} else if b := (baseline{f.Published, f.DeadLetters}); b != (baseline{}) {
			idle[f.Queue] = b
		}
		return 0
	})
	if err != nil {
		return led{}, err
	}
	for id, row := range rows {
		r.queues[id] = r.newRecord(group, g.since, row)
		r.queues[id].duplicates = jobs[id]
	}
	g.idle = idle
	return g, nil
}

func (r *Recorder) newRecord(group uint64, since int64, row []uint64) *record {
	q := &record{group: group, opened: since}
	q.Open(&r.cfg.Stats.Timeline, since, row)
	return q
}

func (r *Recorder) note(group uint64, g *led, f *leader.Figures, second int64, keep stats.Retention) {
	b := g.idle[f.Queue]
	delete(g.idle, f.Queue)
	if f.Gone {
		delete(r.queues, f.Queue)
		return
	}
	q := r.queues[f.Queue]
	if q == nil {
		before := leader.Figures{Ready: f.Before.Ready, Unacked: f.Before.Unacked, DeadLetters: b.deadLetters, Published: b.published}
		q = r.newRecord(group, g.since, before.Row())
		r.queues[f.Queue], q.opened = q, second // the queue may be new
	}
	r.losses.note(group, f, second)
	q.polls, q.duplicates = q.polls.note(f, second), q.duplicates.note(f)
	q.Add(second, f.Row(), keep)
}

// Forget discards all samples.
func (r *Recorder) Forget(ctx context.Context) {
	r.with(ctx, func() { r.restart(r.second) })
}

// restart discards all samples, and continues at the given second. The counters keep running, so their latest values are kept as the
// starting point for rates.
func (r *Recorder) restart(second int64) {
	n := r.cfg.Stats
	r.second = second
	n.Timeline.Restart(second)
	r.leads.restart(second)
	clear(r.losses)
	drop := func(histories ...*stats.History) {
		for _, h := range histories {
			h.Restart(second)
		}
	}
	drop(r.churn, r.machine, r.covered)
	for _, q := range r.queues {
		drop(&q.History)
		q.polls, q.opened = nil, second
	}
	n.Exchanges.All(func(_ stats.ExchangeName, x *stats.Exchange) { drop(&x.History) })
	n.VHosts.All(func(_ string, v *stats.VHost) { drop(&v.History, &v.Disk.History, &v.Lengths, &v.Growth) })
}

// sweepEvery is the interval between sweeps, in seconds. A sweep drops the samples of deleted virtual hosts.
const sweepEvery = 60

func (r *Recorder) sweep() {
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

// forgetQueues drops the samples of a group's queues.
func (r *Recorder) forgetQueues(group uint64) {
	maps.DeleteFunc(r.queues, func(_ queue.ID, q *record) bool { return q.group == group })
}
