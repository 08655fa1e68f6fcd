package leader

import (
	"context"
	"math/bits"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/broker/queuelog"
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
	AddedBytes  uint64      `json:"-"` // see queue.AddedBytes
	Before      Length      // the queue's message counts at the previous call of Engine.Changed
	Gone        bool        // set by Changed for a deleted queue
	Events      stats.Tally // event counts since this node became the leader, except that Published covers the queue's lifetime

	Duplicates       uint64 // messages dropped by deduplication since the queue was created
	DeduplicationIDs uint64 // the number of IDs in the queue's deduplication windows, and of its unique jobs
	WindowLimit      uint64 `json:",omitempty"` // queue.WindowLimit, if the queue has reached it

	RemoteBytes uint64 `json:",omitempty"` // the part of a stream's Bytes that is in the object store
	RemoteKnown bool   `json:",omitempty"` // false unless the queue is a stream, and in the reports of older releases

	RestoreIncomplete bool `json:",omitempty"` // a restore has begun and is not complete
	Copying           bool `json:",omitempty"` // see queue.Queue.Copying

	// The publish times of the oldest ready and the oldest unacknowledged message, or zero if there is none.
	OldestReady, OldestUnacked time.Time

	Ledger *queue.Ledger // set only by Engine.All and Engine.StatsOf; nil below cluster level 4

	NewLosses map[queue.Counter]uint64 `json:",omitempty"` // set only by Engine.Changed: the messages lost since its previous call

	GroupStats
	Jobs *JobStats `json:",omitempty"` // nil unless the queue has a setting for job queues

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
	log     queuelog.Log
	queues  map[queue.ID]*queueRuntime // Engine.queues
	lengths lengths
	losses  losses
}

// of returns the statistics of one queue. The caller holds the state's lock.
func (t *statistics) of(s *queue.State, sq *queue.Queue) Figures {
	settings := sq.Settings()
	f := Figures{
		Queue: sq.ID(), VHost: settings.VHost,
		Ready: sq.Messages(), DeadLetters: sq.PendingDeadLetters(), DeadBytes: sq.PendingDeadLetterBytes(), Bytes: sq.Bytes(), Published: sq.Published(),
		Spilled: t.spilled(sq), Scheduled: sq.Scheduled(), AddedBytes: queue.AddedBytes(sq),
	}
	f.Duplicates, f.DeduplicationIDs = sq.Duplicates(), sq.DeduplicationIDs()
	if queue.WindowIDs(sq) >= queue.WindowLimit(s) {
		f.WindowLimit = queue.WindowLimit(s)
	}
	f.RestoreIncomplete = sq.RestoreProgress().Backup != 0 && !sq.RestoreProgress().Complete
	f.GroupKey, f.IsStream, f.Copying, f.Jobs = settings.GroupKey, settings.Stream, sq.Copying(), newJobStats(&settings)
	if f.IsStream {
		_, f.RemoteBytes = sq.Offloaded()
		f.RemoteKnown = true
	}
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
	if f.Jobs != nil {
		q.addJobStats(&f, d)
	}
	if q.events != nil {
		f.Events = *q.events
	}
	return f
}

// oldest returns the publish times of a queue's oldest ready and oldest unacknowledged messages, even if the queue has no runtime state.
// The caller holds the state's lock.
func (t *statistics) oldest(sq *queue.Queue, scanLimit int) (ready, unacked time.Time) {
	if q := t.queues[sq.ID()]; q != nil {
		return q.msgs.Oldest(sq, scanLimit, q.dispatch.Traits().KeepsMessages || !q.e.serving || q.suspended())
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
		!f.RestoreIncomplete && !f.Copying && f.Jobs == nil && (f.Ledger == nil || f.Ledger.Counts == nil)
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
			f := e.stats.of(s, sq)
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
			f = e.stats.of(s, sq)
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
				f := e.stats.of(s, sq)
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
		e.log.Locked(func(s *queue.State) { found <- read(s) })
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

// Totals holds sums over the queues of an engine. In-flight settlements may make the sums inexact.
type Totals struct {
	Ready, Unacked uint64
	Bytes          uint64 // body bytes of the ready and unacknowledged messages, where known
	DeadLetters    uint64 // dead-lettered messages that have not reached their targets
	Scheduled      uint64 // messages that are not due yet
	// Oldest is the publish time of the oldest message in any non-stream queue, or zero. It is updated by Changed.
	Oldest time.Time
}

// Totals returns the sums in constant time. It does not wait for the engine.
func (e *Engine) Totals() Totals {
	var t queue.Totals
	e.log.Locked(func(s *queue.State) { t = s.Totals() })
	away := min(uint64(max(e.trackerEnv.Away.Load(), 0)), t.Messages)
	sum := Totals{Ready: t.Messages - away, Unacked: away, Bytes: t.Bytes, DeadLetters: t.DeadLetters, Scheduled: t.Scheduled}
	if oldest := e.stats.lengths.waiting.Load(); oldest != 0 {
		sum.Oldest = time.Unix(0, oldest)
	}
	return sum
}

// Usage returns the group's storage use in bytes, for quota checks. It does not wait for the engine.
func (e *Engine) Usage() (u queue.Usage) {
	e.log.Locked(func(s *queue.State) { u = s.Usage() })
	return u
}

// DeliveryEvents returns a counter that grows whenever the engine sends messages to a consumer. It does not wait for the engine.
func (e *Engine) DeliveryEvents() uint64 { return e.deliveryEvents.Load() }

// Details are statistics that are computed only when a single queue is requested.
type Details struct {
	Returns  Returns
	Latency  time.Duration // the group's latest commit latency; see Log
	Returned uint64        // ready messages that have been requeued
	// Priorities counts the ready messages by priority. It is nil if the queue has no priorities or is too long to
	// scan.
	Priorities map[uint8]uint64
	// NextRetry and LastRetry are the due times of the earliest and latest delayed retries. Both are zero if no retry is pending.
	NextRetry, LastRetry time.Time

	FairBacklogs []KeyBacklog `json:",omitempty"` // the keys of a fair queue with the most ready messages, the largest first

	Stream *StreamDetails `json:",omitempty"` // nil unless the queue is a stream
}

// StreamDetails describes the storage of a stream.
type StreamDetails struct {
	First, Next uint64 // sequence numbers, as in StreamBounds
	Segments    int
	Unused      uint64 `json:",omitempty"` // as in StreamBounds
}

// Returns is a histogram of messages by their number of requeues.
type Returns [len(ReturnBounds) + 1]uint64

// ReturnBounds are the inclusive upper bounds of the buckets of Returns. The last bucket is unbounded.
var ReturnBounds = [...]uint64{0, 1, 3, 7, 15}

// detailScanLimit is the maximum number of messages scanned for Details. The scan holds the state's lock.
const detailScanLimit = 1 << 14

// details scans the front of a queue, where the requeued messages are. The caller holds the state's lock.
func (t *statistics) details(sq *queue.Queue) Details {
	d := Details{Latency: t.log.Latency()}
	if sq.Settings().Stream {
		d.Stream = new(StreamDetails)
		d.Stream.First, _, d.Stream.Next = sq.Bounds()
		d.Stream.Unused = sq.Unused()
		d.Stream.Segments, _, _ = sq.Archived()
	}
	if sq.Settings().MaxPriority > 0 {
		d.Priorities = make(map[uint8]uint64)
	}
	q := t.queues[sq.ID()]
	it, ok := sq.After(0)
	for n := 0; ok && n < detailScanLimit; it, ok = sq.After(it.Seq) {
		n++
		d.Returns[min(bits.Len32(it.Returned), len(ReturnBounds))]++
		if q != nil && q.msgs.Taken(it.Seq) {
			continue
		}
		if it.Returned > 0 {
			d.Returned++
		}
		if d.Priorities != nil {
			d.Priorities[it.Priority]++
		}
	}
	if ok { // the scan did not reach the end, so the counts are incomplete
		d.Priorities = nil
	}
	if q != nil {
		d.NextRetry, d.LastRetry = q.msgs.Delays()
		d.FairBacklogs = q.dispatch.LargestBacklogs(listedKeys)
	}
	return d
}

// spilled estimates how many messages of a transient queue are on disk. The caller holds the
// state's lock.
func (t *statistics) spilled(sq *queue.Queue) uint64 {
	if through := t.log.SpilledThrough(); through > 0 {
		return sq.Messages() - sq.MessagesAfter(through)
	}
	return 0
}

// Resident counts the messages and bytes of a transient queue that are in memory rather than spilled to disk.
type Resident struct{ Ready, Unacked, Bytes uint64 }

// Resident estimates the in-memory part of a transient queue. It assumes that all messages have the same size and that the unacknowledged
// messages are the oldest.
func (f *Figures) Resident() Resident {
	if f.Spilled == 0 {
		return Resident{f.Ready, f.Unacked, f.Bytes}
	}
	all := f.Ready + f.Unacked
	resident := seqs.Minus(all, f.Spilled)
	ready := min(resident, f.Ready)
	return Resident{ready, resident - ready, f.Bytes / max(all, 1) * resident}
}
