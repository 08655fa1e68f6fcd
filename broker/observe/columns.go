package observe

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Column selects the statistic by which a list of queues is sorted.
type Column struct {
	Kind    ColumnKind
	Of      func(group uint64, f *leader.Figures) float64 // returns the current value, for the kinds Figure, Age and Average
	Sampled int                                           // index into stats.QueueSchema, for the kinds Rate, Average and AverageRate
	Samples stats.Range                                   // time range for Average and AverageRate; both are 0 if no sample is known
	OnDisk  bool                                          // for Rate and the averages: if set, transient queues (group 0) report 0

	// These fields apply only to the kind HeadTimestamp.
	VHosts []string              // vhosts whose messages are read
	Resume bool                  // if set, read only the queues in Unread
	Unread map[uint64][]queue.ID // queues that an earlier query left unread, by group
}

// ColumnKind is the source of a Column's values.
type ColumnKind uint8

// The kinds of columns.
const (
	Figure        ColumnKind = iota // the value that Column.Of returns
	Age                             // like Figure, but Column.Of also gets the publish times of the oldest messages
	Rate                            // growth per second
	IdleSince                       // time of an idle queue's last change (Queue.Changed)
	Capacity                        // consumer capacity, as in Queue.Served
	Average                         // the mean of the samples
	AverageRate                     // growth per second over the samples
	HeadTimestamp                   // timestamp of the first message; 0 means none, so a real 0 becomes the smallest positive float
	RecentLosses                    // the sum of Queue.RecentLosses
)

// Averages reports whether the column is an average over the time range in Samples.
func (c *Column) Averages() bool { return c.Kind == Average || c.Kind == AverageRate }

// Idle reports whether a queue is idle, given the Unix time of its last change (0 if unknown).
func Idle(changed int64, now time.Time) bool {
	return changed > 0 && now.Unix()-changed > stats.RateWindow
}

// Column returns the nonzero values of a column for each group that this node leads.
func (r *Recorder) Column(ctx context.Context, c Column) map[uint64]leader.Column {
	if c.Kind == HeadTimestamp {
		return r.headColumn(ctx, &c)
	}
	if c.Averages() && c.Samples.Count < 1 {
		return nil
	}
	switch c.Kind {
	case Capacity:
		c.Of = backlogOf
	case IdleSince:
		c.Of = func(uint64, *leader.Figures) float64 { return 1 } // lists all queues for applySamples
	}
	engines, groups := r.cfg.Engines(), make(map[uint64]leader.Column)
	for group, e := range engines { // query the engines outside r.with, so that waiting for them does not block sampling
		if c.Of == nil {
			groups[group] = leader.Column{}
		} else if values, err := e.Values(ctx, c.Kind == Age, func(f *leader.Figures) float64 { return c.Of(group, f) }); err == nil {
			groups[group] = leader.Column{Values: values}
		}
	}
	if c.Averages() {
		r.refresh(ctx)
	}
	if c.Kind != Figure && c.Kind != Age && !r.with(ctx, func() { r.applySamples(&c, engines, groups) }) {
		return nil
	}
	return groups
}

// applySamples combines the engines' values with the recorded samples. A queue without samples has not changed since this
// node became its leader, so its average equals its current value, if any of the samples is known.
func (r *Recorder) applySamples(c *Column, engines map[uint64]*leader.Engine, groups map[uint64]leader.Column) {
	if c.Kind == RecentLosses {
		r.losses.addTo(groups)
		return
	}
	if c.Kind == Capacity {
		for group, g := range groups {
			for i, v := range g.Values {
				g.Values[i].Value = r.served(r.recordOf(v.Queue, group, engines[group]), v.Value)
			}
			groups[group] = leader.Column{Values: slices.DeleteFunc(g.Values, func(v leader.Value) bool { return v.Value == 0 })}
		}
		return
	}
	now := time.Now()
	for group, g := range groups {
		since := r.leads.since(group, engines[group])
		unknown := c.Kind == Average && r.newRecord(group, since, []uint64{1}).Averages(0, c.Samples).Value == 0
		if c.Kind == IdleSince {
			unknown = !Idle(since, now)
			for i := range g.Values {
				g.Values[i].Value = float64(since)
			}
		}
		groups[group] = leader.Column{Values: slices.DeleteFunc(g.Values, func(v leader.Value) bool { return unknown || r.queues[v.Queue] != nil })}
	}
	for id, q := range r.queues {
		g, led := groups[q.group]
		if v := c.sampled(q, r.second, now); v != 0 && led && r.leads.unchanged(q.group, engines[q.group]) {
			groups[q.group] = leader.Column{Values: append(g.Values, leader.Value{Queue: id, Value: v})}
		}
	}
}

// sampled computes a queue's value from its samples.
func (c *Column) sampled(q *record, second int64, now time.Time) float64 {
	switch {
	case c.OnDisk && q.group == 0:
	case c.Kind == Rate:
		return q.Rate(stats.QueueSchema, c.Sampled, second)
	case c.Kind == Average:
		return q.Averages(c.Sampled, c.Samples).Value
	case c.Kind == AverageRate:
		return q.Averages(c.Sampled, c.Samples).Rate
	case Idle(q.lastChange(), now):
		return float64(q.lastChange())
	}
	return 0
}

// headsTime limits the total time that a query spends reading the first message of each queue. A node that took longer could miss the
// query's deadline and be left out of the cluster-wide result.
const headsTime = time.Second

// Heads returns the timestamp property of each queue's first message, in Unix seconds. It covers only queues led by this node. Each queue
// requires a log read, so Heads stops after headsTime and omits the remaining queues.
func (r *Recorder) Heads(ctx context.Context, ids []queue.ID) map[queue.ID]int64 {
	stamps := make(map[queue.ID]int64)
	for _, h := range r.FirstMessages(ctx, ids) {
		if v := message.Stored(h.Properties); v.HasTimestamp() {
			stamps[h.Queue] = v.Timestamp
		}
	}
	return stamps
}

// headColumn returns the timestamp of each queue's first message. It queries the groups concurrently, since reads may wait for the disk.
func (r *Recorder) headColumn(ctx context.Context, c *Column) map[uint64]leader.Column {
	vhosts := xmaps.SetOf(c.VHosts)
	var (
		reading sync.WaitGroup
		mu      sync.Mutex
		groups  = make(map[uint64]leader.Column)
	)
	for group, e := range r.cfg.Engines() {
		reading.Go(func() {
			unread := xmaps.SetOf(c.Unread[group])
			include := func(id queue.ID, vhost string) bool { return vhosts[vhost] && (!c.Resume || unread[id]) }
			g, err := e.HeadColumn(ctx, headsTime, include, headValue)
			if err != nil {
				return // leadership was lost
			}
			mu.Lock()
			defer mu.Unlock()
			groups[group] = g
		})
	}
	reading.Wait()
	return groups
}

func headValue(properties []byte) float64 {
	if v := message.Stored(properties); v.HasTimestamp() {
		return cmp.Or(float64(v.Timestamp), math.SmallestNonzeroFloat64)
	}
	return 0
}
