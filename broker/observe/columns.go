package observe

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Column is one figure of each queue, which a list is sorted by.
type Column struct {
	Kind    ColumnKind
	Of      func(group uint64, f *leader.Figures) float64 // of Figure and Age
	Sampled int                                           // of Rate and the averages: a column of stats.QueueSchema
	Samples stats.Range                                   // of the averages; without any they are 0
	OnDisk  bool                                          // of these three: it is 0 for the queues of group 0, which are in memory
	VHosts  []string                                      // of HeadTimestamp: no message of another is read
}

// ColumnKind says where a Column comes from.
type ColumnKind uint8

// The kinds of columns.
const (
	Figure        ColumnKind = iota // what Of says
	Age                             // likewise, and Of is told when the oldest messages were published
	Rate                            // how fast something grows
	IdleSince                       // Queue.Changed, of those that are Idle
	Capacity                        // Queue.Served
	Average                         // of some samples
	AverageRate                     // how fast they grow
	HeadTimestamp                   // what Heads says; 0 stands for none, and the least number above it for a timestamp of 0
)

// Averages tells whether the column depends on Samples.
func (c *Column) Averages() bool { return c.Kind == Average || c.Kind == AverageRate }

// Idle tells whether nothing has happened for a while since a second; 0: it is not known.
func Idle(changed int64, now time.Time) bool {
	return changed > 0 && now.Unix()-changed > stats.RateWindow
}

// Positions say how far somebody knows a Column of this node. The zero value knows nothing.
type Positions struct {
	Groups  map[uint64]uint64 // see leader.Changes
	Samples uint64            // in the Recorder's journal
	// Again is, by group, what answers have named so and is due: of averages when their samples end later, of first messages at once.
	Again map[uint64][]queue.ID
	Many  map[uint64]bool // likewise
	Rest  bool            // of first messages: these alone, so that there is an end to them
}

// Changes are what has become of a Column.
type Changes struct {
	Groups  map[uint64]leader.Changes // all that are led here
	Samples uint64
}

// Positions are what to ask with next time, but for what is to be asked Again.
func (c *Changes) Positions() Positions {
	p := Positions{Groups: make(map[uint64]uint64, len(c.Groups)), Samples: c.Samples}
	for group, g := range c.Groups {
		p.Groups[group] = g.Position
	}
	return p
}

// Column tells what has become of a column since an earlier answer.
func (r *Recorder) Column(ctx context.Context, c Column, since Positions) (all Changes) {
	switch {
	case c.Kind == Figure || c.Kind == Age:
		return Changes{Groups: r.valuesSince(ctx, since.Groups, nil, c.Kind == Age, c.Of)}
	case c.Kind == HeadTimestamp:
		return Changes{Groups: r.headsSince(ctx, &c, &since)}
	case c.Averages() && c.Samples.Count < 1:
		return Changes{}
	case c.Averages():
		return r.averages(ctx, &c, since)
	}
	var noted map[uint64][]queue.ID
	r.with(ctx, func() {
		noted = r.readJournal(&since)
		if all.Samples = r.journal.unsettled(r.second); c.Kind != Capacity {
			all.Groups = r.recorded(&c, since.Groups, noted)
		}
	})
	if c.Kind == Capacity { // Run does not wait for engines
		all.Groups = r.capacities(ctx, since.Groups, noted)
	}
	return all
}

func (r *Recorder) valuesSince(ctx context.Context, positions map[uint64]uint64, also map[uint64][]queue.ID, ages bool,
	of func(uint64, *leader.Figures) float64) map[uint64]leader.Changes {
	groups := make(map[uint64]leader.Changes)
	for group, e := range r.cfg.Engines() {
		if c, err := e.ValuesSince(ctx, positions[group], also[group], ages, func(f *leader.Figures) float64 { return of(group, f) }); err == nil {
			groups[group] = c
		}
	}
	return groups
}

// capacities is a column of Capacity: engines say which queues have consumers, and whether messages wait.
func (r *Recorder) capacities(ctx context.Context, positions map[uint64]uint64, noted map[uint64][]queue.ID) map[uint64]leader.Changes {
	groups := r.valuesSince(ctx, positions, noted, false, readyIfConsumed)
	sampled := r.with(ctx, func() {
		for _, g := range groups {
			for i, v := range g.Values {
				g.Values[i].Value = r.served(r.queues[v.Queue], v.Value > 0, v.Value > 1)
			}
		}
	})
	if !sampled {
		return nil
	}
	return groups
}

// recorded is a column that samples alone tell. No engine is asked: of positions it counts only which groups have one.
func (r *Recorder) recorded(c *Column, positions map[uint64]uint64, noted map[uint64][]queue.ID) map[uint64]leader.Changes {
	groups, anyWhole, now := make(map[uint64]leader.Changes), false, time.Now()
	for group := range r.cfg.Engines() {
		_, known := positions[group]
		g := leader.Changes{Whole: !known}
		if known {
			for _, id := range distinct(noted[group]) {
				g.Values = append(g.Values, leader.Value{Queue: id, Value: c.of(r.queues[id], r.second, now)})
			}
		}
		groups[group], anyWhole = g, anyWhole || g.Whole
	}
	if !anyWhole {
		return groups
	}
	for id, q := range r.queues {
		if g, v := groups[q.group], c.of(q, r.second, now); g.Whole && v != 0 {
			g.Values = append(g.Values, leader.Value{Queue: id, Value: v})
			groups[q.group] = g
		}
	}
	return groups
}

// distinct sorts ids, and leaves one of each.
func distinct(ids []queue.ID) []queue.ID {
	slices.Sort(ids)
	return slices.Compact(ids)
}

// of is a queue's Rate or IdleSince.
func (c *Column) of(q *record, second int64, now time.Time) float64 {
	switch {
	case q == nil || c.leavesOut(q.group):
	case c.Kind == Rate:
		return q.History.Rate(stats.QueueSchema, c.Sampled, second)
	case Idle(q.History.Changed(), now):
		return float64(q.History.Changed())
	}
	return 0
}

func (c *Column) leavesOut(group uint64) bool { return c.OnDisk && group == 0 }

// journalMost is how many samples a journal lists. Then it is dropped, and its readers are told of all queues.
const journalMost = 1 << 19

// journal lists the queues that were sampled, while somebody asks for a column of samples. What
// these say of a queue moves on for a stats.RateWindow after its last one, and then stays.
type journal struct {
	list  []noted
	first uint64 // the position of list[0]; it is chosen at random, so that none of another journal fits
	asked time.Time
}

type noted struct {
	queue  queue.ID
	group  uint64
	second int64
}

// jot notes that a queue was sampled.
func (r *Recorder) jot(n noted) {
	if j := r.journal; j != nil {
		if j.list = append(j.list, n); len(j.list) > journalMost {
			r.journal = nil
		}
	}
}

// readJournal lists by group what was noted since a position. When that is not known, those of the groups are void as well.
func (r *Recorder) readJournal(since *Positions) (ids map[uint64][]queue.ID) {
	if r.journal == nil {
		r.journal = &journal{first: rand.Uint64()}
		for id, q := range r.queues {
			if q.History.Changed() > r.second-stats.RateWindow {
				r.journal.list = append(r.journal.list, noted{id, q.group, time.Now().Unix()})
			}
		}
	}
	j := r.journal
	j.asked = time.Now()
	if since.Samples-j.first > uint64(len(j.list)) {
		since.Groups = nil
		return nil
	}
	ids = make(map[uint64][]queue.ID)
	for _, n := range j.list[since.Samples-j.first:] {
		ids[n.group] = append(ids[n.group], n.queue)
	}
	return ids
}

func (j *journal) end() uint64 { return j.first + uint64(len(j.list)) }

// unsettled is the position from which samples are in the window that ends with a second.
func (j *journal) unsettled(second int64) uint64 {
	i := len(j.list)
	for i > 0 && j.list[i-1].second >= second-stats.RateWindow { // one more: a second may be noted after the next
		i--
	}
	return j.first + uint64(i)
}
