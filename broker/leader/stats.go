package leader

import (
	"context"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// The statistics of a group's queues are collected in one pass over the state, for all queues or for
// the requested ones. Nothing is stored for a queue that is empty and unused.

// Figures are the statistics of one queue.
type Figures struct {
	Queue       queue.ID
	VHost       string
	Ready       uint64 // messages that wait for a consumer
	Delayed     uint64 // of these, returned ones that have to wait before they have any
	Unacked     uint64 // delivered and not yet settled
	Scheduled   uint64 // not due yet, and not part of Ready or Bytes
	DeadLetters uint64
	DeadBytes   uint64 // of their bodies
	Bytes       uint64 // of the bodies of all messages
	OutBytes    uint64 // body bytes of the unacknowledged messages, where known
	Spilled     uint64 // messages of a transient queue that are on disk; an estimate
	Consumers   int
	Starved     bool   // somebody consumes, and messages wait all the same
	Unread      uint64 // of a stream: what the consumer that is behind most has not got
	Published   uint64
	Before      Length      // as Changed told last
	Gone        bool        // Changed tells so of a deleted queue
	Events      stats.Tally // since this node leads it; but for publishes, which are those of all time

	Duplicates       uint64 // dropped by deduplication, since the queue was created
	DeduplicationIDs uint64 // in its windows

	RestoreIncomplete bool `json:",omitempty"` // a restore has begun and is not complete

	// When the oldest message that waits, and the oldest that is held, were published; zero
	// when there is none.
	OldestReady, OldestUnacked time.Time

	Ledger *queue.Ledger // only from All and These; nil below level 4

	GroupStats

	Details // for who asks about one queue alone
}

// Oldest is when the oldest of all was published.
func (f *Figures) Oldest() time.Time {
	if f.OldestReady.IsZero() || (!f.OldestUnacked.IsZero() && f.OldestUnacked.Before(f.OldestReady)) {
		return f.OldestUnacked
	}
	return f.OldestReady
}

// Memory is about what a queue takes beside the bodies of its messages, which are in the log.
func (f *Figures) Memory() uint64 {
	const queueBytes, heldBytes = 1 << 10, 64
	return queueBytes + heldBytes*f.Unacked
}

// Row is what is sampled of a queue, by stats.QueueSchema.
func (f *Figures) Row() []uint64 { return f.AppendRow(make([]uint64, 0, len(stats.QueueSchema))) }

// AppendRow appends it to a row.
func (f *Figures) AppendRow(row []uint64) []uint64 {
	t := f.Events
	t[stats.Publish] = f.Published
	return stats.AppendQueueRow(row, f.Ready, f.Unacked, f.DeadLetters, &t)
}

// At is one column of it.
func (f *Figures) At(column int) float64 {
	var row [16]uint64 // on the stack: there are many queues
	return float64(f.AppendRow(row[:0])[column])
}

// Value is one figure of a queue.
type Value struct {
	Queue queue.ID
	Value float64
}

// Column is one statistic of a group's queues.
type Column struct {
	Values []Value    // omits queues whose value is 0
	Unread []queue.ID // queues that HeadColumn did not have time to read
}

// Length is how many messages there are.
type Length struct{ Ready, Unacked uint64 }

// lengths holds the message counts of the group's queues as of the last update. An unchanged queue costs nothing
// to update.
type lengths struct {
	known   bool                  // all queues have been counted once
	touched map[queue.ID]struct{} // queues that changed since the last update
	of      map[queue.ID]counted  // those that are not empty
	vhosts  map[string]Length
	settled atomic.Pointer[map[string]Length] // what Changed told last, while nothing has changed since

	oldest  int64        // counted.oldest of the queue where it is the least, 0 when all are
	eldest  queue.ID     // that queue
	passed  bool         // its message has gone
	waiting atomic.Int64 // oldest, as of the last update
}

type counted struct {
	Length
	vhost  string
	oldest int64 // when its first message was published, in ns since 1970; 0 for none, and for a stream, which keeps them
}

func (l *lengths) changed(id queue.ID) {
	l.settled.Store(nil)
	if l.touched == nil {
		l.touched = make(map[queue.ID]struct{})
	}
	l.touched[id] = struct{}{}
}

// note takes over how long a queue is now. What exchanges keep in hidden queues is in none to
// an operator.
func (l *lengths) note(sq *queue.Queue, f *Figures) {
	if s := sq.Settings(); s.Delays == "" && !strings.HasPrefix(s.Name, "amq.history.") {
		now := counted{Length: Length{f.Ready, f.Unacked}, vhost: f.VHost}
		if first, ok := sq.After(0); ok && !s.Stream {
			now.oldest = first.At.UnixNano()
		}
		l.set(f.Queue, now)
	}
}

// findOldest scans all non-empty queues, but only when the oldest message overall has been removed.
func (l *lengths) findOldest() {
	if l.passed {
		l.passed, l.oldest, l.eldest = false, 0, 0
		for id, c := range l.of {
			l.age(id, c.oldest)
		}
	}
	l.waiting.Store(l.oldest)
}

// age notes when the first message of a queue was published.
func (l *lengths) age(id queue.ID, oldest int64) {
	switch {
	case oldest != 0 && (l.oldest == 0 || oldest < l.oldest):
		l.oldest, l.eldest = oldest, id
	case id == l.eldest && oldest != l.oldest:
		l.passed = true
	}
}

func (l *lengths) set(id queue.ID, now counted) {
	before := l.of[id]
	if before == now {
		return
	}
	sum := l.vhosts[before.vhost]
	sum.Ready -= before.Ready
	sum.Unacked -= before.Unacked
	l.vhosts[before.vhost] = sum
	sum = l.vhosts[now.vhost]
	sum.Ready += now.Ready
	sum.Unacked += now.Unacked
	l.vhosts[now.vhost] = sum
	l.age(id, now.oldest)
	if now.Length == (Length{}) {
		delete(l.of, id)
		return
	}
	l.of[id] = now
}

// statsOf returns the statistics of one queue. The caller holds the state's lock.
func (e *Engine) statsOf(sq *queue.Queue) Figures {
	f := Figures{
		Queue: sq.ID(), VHost: sq.Settings().VHost,
		Ready: sq.Messages(), DeadLetters: sq.PendingDeadLetters(), DeadBytes: sq.PendingDeadLetterBytes(), Bytes: sq.Bytes(), Published: sq.Published(),
		Spilled: e.spilled(sq), Scheduled: sq.Scheduled(),
	}
	f.Duplicates, f.DeduplicationIDs = sq.Duplicates(), sq.DeduplicationIDs()
	f.RestoreIncomplete = sq.RestoreProgress().Backup != 0 && !sq.RestoreProgress().Complete
	f.GroupKey = sq.Settings().GroupKey
	q := e.queues[f.Queue]
	if q == nil {
		return f
	}
	f.Unacked = min(q.away(sq), f.Ready)
	f.Ready -= f.Unacked
	f.OutBytes = min(q.unackedBytes+q.leavingBytes, f.Bytes)
	f.Consumers = q.consumers()
	f.Delayed = min(uint64(len(q.retries.until)), f.Ready)
	f.Starved = f.Consumers > 0 && f.Ready > f.Delayed
	if q.groups != nil {
		q.groups.count(&f.GroupStats, f.Ready)
	}
	if q.stream {
		for _, s := range q.subs {
			f.Unread = max(f.Unread, less(sq.NextSeq(), s.next))
		}
	}
	if q.events != nil {
		f.Events = *q.events
	}
	return f
}

// oldest is like queueRuntime.oldest, but also works for a queue without runtime state. The caller holds the
// state's lock.
func (e *Engine) oldest(sq *queue.Queue, scanLimit int) (ready, unacked time.Time) {
	if q := e.queues[sq.ID()]; q != nil {
		return q.oldest(sq, scanLimit)
	}
	if first, ok := sq.After(0); ok {
		ready = first.At
	}
	return ready, unacked
}

// How many messages are scanned to find the oldest ready and the oldest unacknowledged one, when
// specific queues are requested and when all are.
const (
	oldestScanLimit    = 4096
	oldestScanLimitAll = 64
)

// oldest returns when the oldest ready and the oldest unacknowledged message were published. In a priority queue,
// if no ready message is found within scanLimit messages, it uses the next one to be delivered. The caller holds
// the state's lock.
func (q *queueRuntime) oldest(sq *queue.Queue, scanLimit int) (ready, unacked time.Time) {
	if it, ok := q.oldestUnacked(sq, scanLimit); ok {
		unacked = it.At
	}
	if q.prioritized() || q.stream {
		it, ok := sq.After(0)
		for n := 0; ok && n < scanLimit; it, ok = sq.After(it.Seq) {
			if !q.taken(it.Seq) {
				return it.At, unacked
			}
			n++
		}
	}
	if it, ok := q.item(sq); ok && !q.stream {
		ready = it.At
	}
	return ready, unacked
}

// oldestUnacked finds the oldest unacknowledged message. If there are more than scanLimit of them, it scans only
// the head of the queue.
func (q *queueRuntime) oldestUnacked(sq *queue.Queue, scanLimit int) (it queue.Item, ok bool) {
	if len(q.unacked) <= scanLimit {
		first := uint64(math.MaxUint64)
		for seq := range q.unacked {
			first = min(first, seq)
		}
		return sq.Lookup(first)
	}
	it, ok = sq.After(0)
	for n := 0; ok && n < scanLimit && !q.isUnacked(it.Seq); n++ {
		it, ok = sq.After(it.Seq)
	}
	return it, ok && q.isUnacked(it.Seq)
}

// idle says whether there is nothing to tell of a queue.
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
			f := e.statsOf(sq)
			f.Ledger = ledgerOf(s, sq)
			if !f.idle() {
				f.OldestReady, f.OldestUnacked = e.oldest(sq, oldestScanLimitAll)
				list = append(list, f)
			}
		})
		return list
	})
}

// Values are what of says of the queues, where that is anything but 0, in no order. It may be
// called after ctx has ended. When the oldest messages were published is only known if ages are wanted.
func (e *Engine) Values(ctx context.Context, ages bool, of func(*Figures) float64) ([]Value, error) {
	return inspect(ctx, e, nil, func(s *queue.State) (list []Value) {
		var f Figures // reused, because it escapes to the heap; of must not keep it
		s.Each(func(sq *queue.Queue) {
			f = e.statsOf(sq)
			if ages {
				f.OldestReady, f.OldestUnacked = e.oldest(sq, oldestScanLimitAll)
			}
			if v := of(&f); v != 0 {
				list = append(list, Value{sq.ID(), v})
			}
		})
		return list
	})
}

// These returns the statistics of the given queues. It omits queues that do not exist.
func (e *Engine) These(ctx context.Context, ids []queue.ID) ([]Figures, error) {
	return inspect(ctx, e, ids, func(s *queue.State) []Figures {
		list := make([]Figures, 0, len(ids))
		for _, id := range ids {
			if sq := s.Queue(id); sq != nil {
				f := e.statsOf(sq)
				f.Ledger = ledgerOf(s, sq)
				f.OldestReady, f.OldestUnacked = e.oldest(sq, oldestScanLimit)
				if len(ids) == 1 {
					f.Details = e.details(sq)
				}
				list = append(list, f)
			}
		}
		return list
	})
}

// inspect runs read on the engine's goroutine with the state locked. The queues listed in exact are brought up to
// date first. read may still run after ctx has ended, so it must not write to the caller's variables.
func inspect[T any](ctx context.Context, e *Engine, exact []queue.ID, read func(*queue.State) T) (seen T, err error) {
	found := make(chan T, 1)
	now := func() {
		e.cfg.Log.Locked(func(s *queue.State) { found <- read(s) })
	}
	if !e.inbox.post(func() {
		if e.settling(exact) {
			e.control.then = append(e.control.then, now)
			return
		}
		now()
	}) {
		return seen, ErrNotLeading
	}
	select {
	case seen = <-found:
		return seen, nil
	case <-e.inbox.closed:
		return seen, ErrNotLeading
	case <-ctx.Done():
		return seen, ctx.Err()
	}
}

// settling brings queues up to date, and says whether one of them is being cut to its limit.
func (e *Engine) settling(ids []queue.ID) (cutting bool) {
	for _, id := range ids {
		if q := e.queues[id]; q != nil {
			e.upToDate(q)
			cutting = cutting || (q.limited() && q.leaving > 0)
		}
	}
	return cutting
}

// Changed returns the statistics of the queues that changed since the last call, and the message counts of each
// virtual host. The first call counts all queues and lists none, because there is nothing to compare with. Changed
// does not wake an idle engine. The caller must not modify vhosts.
func (e *Engine) Changed(ctx context.Context) (list []Figures, vhosts map[string]Length, err error) {
	if settled := e.lengths.settled.Load(); settled != nil && !e.inbox.ended() {
		return nil, *settled, nil
	}
	type changes struct {
		list   []Figures
		vhosts map[string]Length
	}
	seen, err := inspect(ctx, e, nil, func(s *queue.State) changes {
		l := &e.lengths
		c := changes{e.update(s), make(map[string]Length, len(l.vhosts))}
		for vhost, sum := range l.vhosts {
			if sum != (Length{}) {
				c.vhosts[vhost] = sum
			}
		}
		l.settled.Store(&c.vhosts)
		return c
	})
	return seen.list, seen.vhosts, err
}

// update brings lengths up to date. The caller holds the state's lock.
func (e *Engine) update(s *queue.State) (list []Figures) {
	l := &e.lengths
	defer l.findOldest()
	if !l.known {
		for id := range l.touched {
			if q := e.queues[id]; q != nil {
				q.statsDirty = false
			}
		}
		l.touched = nil
		l.known, l.of, l.vhosts = true, make(map[queue.ID]counted), make(map[string]Length)
		s.Each(func(sq *queue.Queue) {
			f := e.statsOf(sq)
			l.note(sq, &f)
		})
		return nil
	}
	for id := range l.touched {
		if q := e.queues[id]; q != nil {
			q.statsDirty = false
		}
		sq := s.Queue(id)
		before := l.of[id]
		if sq == nil {
			l.set(id, counted{vhost: before.vhost})
			list = append(list, Figures{Queue: id, Gone: true})
			continue
		}
		f := e.statsOf(sq)
		f.Before = before.Length
		l.note(sq, &f)
		list = append(list, f)
	}
	l.touched = nil
	return list
}

// countEvent counts what happened to a queue's messages.
func (e *Engine) countEvent(q *queueRuntime, event stats.Event, n int) {
	if q.events == nil {
		q.events = new(stats.Tally)
	}
	q.events[event] += uint64(n)
	e.markStatsDirty(q)
}

// markStatsDirty makes the next call of Changed report q.
func (e *Engine) markStatsDirty(q *queueRuntime) {
	if !q.statsDirty {
		q.statsDirty = true
		e.lengths.changed(q.id)
	}
}

// countDeliveries counts what a consumer is sent.
func (e *Engine) countDeliveries(s *sub, list []Delivery) {
	event := stats.Deliver
	if s.consumer.NoAck {
		event = stats.DeliverNoAck
	}
	e.countEvent(s.q, event, len(list))
	for i := range list {
		if list[i].Redelivered {
			s.q.events[stats.Redeliver]++
		}
	}
}

// countGet counts a basic.get.
func (e *Engine) countGet(q *queueRuntime, noAck, ok, again bool) {
	switch {
	case !ok:
		e.countEvent(q, stats.GetEmpty, 1)
		return
	case noAck:
		e.countEvent(q, stats.GetNoAck, 1)
	default:
		e.countEvent(q, stats.Get, 1)
	}
	if again {
		e.countEvent(q, stats.Redeliver, 1)
	}
}
