package leader

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// The statistics of all requested queues are collected in one pass over the group's state. An empty, unused queue has none stored.

// Figures are the statistics of one queue.
type Figures struct {
	Queue       queue.ID
	VHost       string
	Ready       uint64 // messages that wait for a consumer
	Delayed     uint64 // messages in a retry delay; included in Ready
	Unacked     uint64 // delivered and not yet settled
	Scheduled   uint64 // messages that are not due yet; not included in Ready or Bytes
	DeadLetters uint64
	DeadBytes   uint64 // body bytes of the pending dead-lettered messages
	Bytes       uint64 // body bytes of all messages
	OutBytes    uint64 // body bytes of the unacknowledged messages, where known
	Spilled     uint64 // estimated number of messages that a transient queue has spilled to disk
	Consumers   int
	Starved     bool // the queue has consumers, but messages are still waiting for delivery
	IsStream    bool
	Unread      uint64 // the lag of a stream's slowest consumer, in messages
	Published   uint64
	Before      Length      // the queue's message counts at the previous call of Engine.Changed
	Gone        bool        // set by Changed for a deleted queue
	Events      stats.Tally // event counts since this node became the leader, except that Published covers the queue's lifetime

	Duplicates       uint64 // messages dropped by deduplication since the queue was created
	DeduplicationIDs uint64 // the number of IDs in the queue's deduplication windows

	RestoreIncomplete bool `json:",omitempty"` // a restore has begun and is not complete

	// The publish times of the oldest ready and the oldest unacknowledged message, or zero if there is none.
	OldestReady, OldestUnacked time.Time

	Ledger *queue.Ledger // set only by Engine.All and Engine.StatsOf; nil below cluster level 4

	NewLosses map[queue.Counter]uint64 `json:",omitempty"` // set only by Engine.Changed: the messages lost since its previous call

	GroupStats

	Details // set only if a single queue is requested
}

// GroupStats are the statistics of a queue with message groups.
type GroupStats struct {
	GroupKey  queue.GroupKey // "" if the queue does not use message groups
	KeysOwned uint64         // keys with unacknowledged messages
	// KeyWaiting is the number of ready messages that wait for earlier messages with the same key. It is a lower bound, because the leader
	// scans ahead only while a consumer has credit.
	KeyWaiting uint64
}

// Oldest returns the publish time of the oldest message.
func (f *Figures) Oldest() time.Time {
	if f.OldestReady.IsZero() || (!f.OldestUnacked.IsZero() && f.OldestUnacked.Before(f.OldestReady)) {
		return f.OldestUnacked
	}
	return f.OldestReady
}

// Memory estimates the queue's memory use, without the message bodies, which are in the log.
func (f *Figures) Memory() uint64 {
	const queueBytes, heldBytes = 1 << 10, 64
	return queueBytes + heldBytes*f.Unacked
}

// Row returns the queue's sampled values in the order of stats.QueueSchema.
func (f *Figures) Row() []uint64 { return f.AppendRow(make([]uint64, 0, len(stats.QueueSchema))) }

// AppendRow appends the queue's sampled values to row, in the order of stats.QueueSchema.
func (f *Figures) AppendRow(row []uint64) []uint64 {
	t := f.Events
	t[stats.Publish] = f.Published
	return stats.AppendQueueRow(row, f.Ready, f.Unacked, f.DeadLetters, &t)
}

// At returns the sampled value with the given index in stats.QueueSchema.
func (f *Figures) At(column int) float64 {
	var row [16]uint64 // avoids an allocation for each queue
	return float64(f.AppendRow(row[:0])[column])
}

// Value is one statistic of a queue.
type Value struct {
	Queue queue.ID
	Value float64
}

// Column holds the values of one statistic for all queues of a group.
type Column struct {
	Values []Value    // omits queues whose value is 0
	Unread []queue.ID // queues that HeadColumn did not have time to read
}

// statistics computes the statistics of an engine's queues.
type statistics struct {
	log     Log
	queues  map[queue.ID]*queueRuntime // Engine.queues
	lengths lengths
	losses  losses
}

// of returns the statistics of one queue. The caller holds the state's lock.
func (t *statistics) of(sq *queue.Queue) Figures {
	f := Figures{
		Queue: sq.ID(), VHost: sq.Settings().VHost,
		Ready: sq.Messages(), DeadLetters: sq.PendingDeadLetters(), DeadBytes: sq.PendingDeadLetterBytes(), Bytes: sq.Bytes(), Published: sq.Published(),
		Spilled: t.spilled(sq), Scheduled: sq.Scheduled(),
	}
	f.Duplicates, f.DeduplicationIDs = sq.Duplicates(), sq.DeduplicationIDs()
	f.RestoreIncomplete = sq.RestoreProgress().Backup != 0 && !sq.RestoreProgress().Complete
	f.GroupKey, f.IsStream = sq.Settings().GroupKey, sq.Settings().Stream
	q := t.queues[f.Queue]
	if q == nil {
		return f
	}
	unacked, bytes, delayed := q.msgs.Usage(sq)
	f.Unacked = min(unacked, f.Ready)
	f.Ready -= f.Unacked
	f.OutBytes = min(bytes, f.Bytes)
	f.Consumers = q.dispatch.Consumers()
	f.Delayed = min(delayed, f.Ready)
	f.Starved = f.Consumers > 0 && f.Ready > f.Delayed
	d := q.dispatch.Stats(sq, f.Ready)
	f.KeysOwned, f.KeyWaiting, f.Unread = d.KeysOwned, d.KeyWaiting, d.Unread
	if q.events != nil {
		f.Events = *q.events
	}
	return f
}

// oldest returns the publish times of a queue's oldest ready and oldest unacknowledged messages, even if the queue has no runtime state.
// The caller holds the state's lock.
func (t *statistics) oldest(sq *queue.Queue, scanLimit int) (ready, unacked time.Time) {
	if q := t.queues[sq.ID()]; q != nil {
		return q.msgs.Oldest(sq, scanLimit, q.dispatch.Traits().KeepsMessages)
	}
	if first, ok := sq.After(0); ok {
		ready = first.At
	}
	return ready, unacked
}

// These constants limit the scan for the oldest ready and oldest unacknowledged messages. The lower limit applies when statistics are
// requested for all queues.
const (
	oldestScanLimit    = 4096
	oldestScanLimitAll = 64
)

// idle reports whether the queue has no statistics worth listing.
func (f *Figures) idle() bool {
	return f.Published == 0 && f.DeduplicationIDs == 0 && f.Consumers == 0 && f.DeadLetters == 0 && f.Scheduled == 0 &&
		!f.RestoreIncomplete && (f.Ledger == nil || f.Ledger.Counts == nil)
}

func ledgerOf(s *queue.State, sq *queue.Queue) *queue.Ledger {
	if !s.KeepsLedgers() {
		return nil
	}
	return new(sq.Ledger())
}

// All returns the statistics of the queues that were ever used, in no particular order.
func (e *Engine) All(ctx context.Context) ([]Figures, error) {
	return inspect(ctx, e, nil, func(s *queue.State) (list []Figures) {
		s.Each(func(sq *queue.Queue) {
			f := e.stats.of(sq)
			f.Ledger = ledgerOf(s, sq)
			if !f.idle() {
				f.OldestReady, f.OldestUnacked = e.stats.oldest(sq, oldestScanLimitAll)
				list = append(list, f)
			}
		})
		return list
	})
}

// Values calls metric for each queue and returns the nonzero results, unordered. metric may be called after ctx has
// ended. OldestReady and OldestUnacked are set only if ages is true.
func (e *Engine) Values(ctx context.Context, ages bool, metric func(*Figures) float64) ([]Value, error) {
	return inspect(ctx, e, nil, func(s *queue.State) (list []Value) {
		var f Figures // reused to avoid a heap allocation per queue; metric must not keep the pointer
		s.Each(func(sq *queue.Queue) {
			f = e.stats.of(sq)
			if ages {
				f.OldestReady, f.OldestUnacked = e.stats.oldest(sq, oldestScanLimitAll)
			}
			if v := metric(&f); v != 0 {
				list = append(list, Value{sq.ID(), v})
			}
		})
		return list
	})
}

// StatsOf returns the statistics of the given queues. It omits queues that do not exist.
func (e *Engine) StatsOf(ctx context.Context, ids []queue.ID) ([]Figures, error) {
	return inspect(ctx, e, ids, func(s *queue.State) []Figures {
		list := make([]Figures, 0, len(ids))
		for _, id := range ids {
			if sq := s.Queue(id); sq != nil {
				f := e.stats.of(sq)
				f.Ledger = ledgerOf(s, sq)
				f.OldestReady, f.OldestUnacked = e.stats.oldest(sq, oldestScanLimit)
				if len(ids) == 1 {
					f.Details = e.stats.details(sq)
				}
				list = append(list, f)
			}
		}
		return list
	})
}

// inspect runs read on the engine's goroutine with the state locked. For the queues in "exact", it first applies pending expirations and
// length limits. read may still run after ctx has ended and inspect has returned, so it must not write to the caller's variables.
func inspect[T any](ctx context.Context, e *Engine, exact []queue.ID, read func(*queue.State) T) (seen T, err error) {
	found := make(chan T, 1)
	now := func() {
		e.cfg.Log.Locked(func(s *queue.State) { found <- read(s) })
	}
	posted := e.loop.Post(func() {
		if e.settling(exact) {
			e.control.afterCommit(now)
			return
		}
		now()
	})
	if !posted {
		return seen, ErrNotLeading
	}
	select {
	case seen = <-found:
		return seen, nil
	case <-e.loop.Done():
		return seen, ErrNotLeading
	case <-ctx.Done():
		return seen, ctx.Err()
	}
}

// settling runs any scheduled pass over the given queues. It reports whether one with a length limit has uncommitted settlements.
func (e *Engine) settling(ids []queue.ID) (cutting bool) {
	for _, id := range ids {
		if q := e.queues[id]; q != nil {
			q.upToDate()
			cutting = cutting || (q.msgs.Limited() && q.msgs.Leaving())
		}
	}
	return cutting
}
