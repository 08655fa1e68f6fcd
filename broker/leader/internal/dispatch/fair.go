package dispatch

import (
	"hash/maphash"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
)

// fair serves a queue with x-fair-key. It chooses the consumer like plain, and the message from the key that has the fewest unacknowledged
// messages, unless another key has waited too long (see maxPassedOver). All messages without a key share one key.
//
// Its state is not replicated. It reads each message when it arrives, whether or not a consumer waits, so that a quiet key's message is
// known behind any backlog. A new leader reads the backlog again, and meanwhile serves the keys that it has found.
//
// A waiting message may have been taken or removed unnoticed, so get checks it. A message that becomes ready again is always reported.
type fair struct {
	plain
	keys    fairKeys
	source  queue.GroupKey
	seed    maphash.Seed
	scratch []byte

	cursor     uint64    // the last message that the scan has read
	changed    seqs.Set  // messages up to the cursor that have become ready or were claimed since, and must be read again
	behind     bool      // the last scan ended with unread messages
	unreadable bool      // it has stopped at a message that cannot be read now
	retryAt    time.Time // when to ask for memory again; zero unless the memory budget has stopped the scan
}

const (
	// minIndexed is the number of waiting messages that the scan may reach without memory from the budget, so that deliveries continue.
	minIndexed = 1024
	// indexRetry is how long the scan pauses after the memory budget has refused it.
	indexRetry = time.Second
)

func newFair(q *Queue) *fair {
	return &fair{plain: plain{q}, keys: newFairKeys(), source: q.settings.FairKey, seed: maphash.MakeSeed()}
}

func (*fair) traits() Traits { return Traits{RefusesFilters: true, outOfOrder: true} }

// fairOrder sorts the messages of one key like a tracker.Key: by priority, and then by sequence number.
func fairOrder(it *queue.Item) uint64 { return uint64(math.MaxUint8-it.Priority)<<56 | it.Seq }

func (f *fair) keyOf(m *queue.Message) (id uint64, name []byte) {
	name = message.AppendGroupKey(f.scratch[:0], f.source, m)
	if cap(name) <= 1024 {
		f.scratch = name
	}
	return maphash.Bytes(f.seed, name), name
}

// prepare reads the messages that are new or have changed.
func (f *fair) prepare() {
	q, budget := f.q, newScanBudget(f.q, 1)
	f.behind, f.unreadable = true, false
	defer func() { q.msgs.ChargeIndex(int64(f.keys.bytes)) }()
	for ; !f.changed.Empty() && !budget.spent(); f.changed.Take() {
		if it, live := q.env.Store.Lookup(q.id, f.changed.First()); !live {
			budget.skip(0)
		} else if !f.index(&it, &budget) {
			return
		}
	}
	for asked := false; !budget.spent(); {
		it, ok := q.env.Store.After(q.id, f.cursor)
		if !ok {
			f.behind, f.retryAt = false, time.Time{}
			return
		}
		if !asked && f.keys.waiting >= minIndexed {
			if asked = true; !f.mayGrow() {
				return
			}
		}
		if !f.index(&it, &budget) {
			return
		}
		f.cursor = it.Seq
	}
	q.host.Continue()
}

// mayGrow reports whether the memory budget allows the scan to continue. If not, it schedules another attempt.
func (f *fair) mayGrow() bool {
	if now := time.Now(); !now.Before(f.retryAt) {
		if f.retryAt = (time.Time{}); f.q.msgs.IndexMayGrow() {
			return true
		}
		f.retryAt = now.Add(indexRetry)
	}
	f.q.host.ScheduleIn(time.Until(f.retryAt))
	return false
}

// index records a ready or unacknowledged message under its key. It returns false if the message cannot be read.
func (f *fair) index(it *queue.Item, budget *scanBudget) bool {
	q := f.q
	delivered := q.msgs.IsDelivered(it.Seq)
	if f.keys.holders[it.Seq] != nil || (!delivered && q.msgs.Taken(it.Seq)) {
		budget.skip(0)
		return true
	}
	var m queue.Message
	if f.unreadable = !q.load(it, &m); f.unreadable {
		return false
	}
	budget.skip(m.PayloadSize())
	if k := f.keys.key(f.keyOf(&m)); delivered {
		f.keys.hold(k, it.Seq)
		f.keys.remove(k, fairOrder(it))
	} else {
		f.keys.add(k, fairOrder(it))
	}
	return true
}

func (f *fair) serve() {
	q := f.q
	q.cancelFiltered()
	// A requeued message must be back under its key first, or later messages of that key would overtake it.
	if !q.beginDelivery(q.msgs.Returning() || !f.changed.Empty() || !q.msgs.MayContinue()) {
		return
	}
	q.msgs.TrimReady()
	if !q.serveGets() {
		return
	}
	for c := q.consumers.pick(); c != nil && q.allowsDelivery(); c = q.consumers.pick() {
		d, result := f.get(c)
		if result != found {
			return
		}
		q.consumers.advance(c)
		if !q.enlist(c, &d) {
			return
		}
	}
}

// get delivers the first message of the key whose turn it is.
func (f *fair) get(c *Consumer) (d Delivery, _ outcome) {
	q := f.q
	for k := f.keys.next(); k != nil; k = f.keys.next() {
		order := k.waiting.First()
		it, live := q.env.Store.Lookup(q.id, tracker.Key(order).Seq())
		if !live || q.msgs.Taken(it.Seq) || q.msgs.Postponed(&it) {
			f.keys.remove(k, order)
		} else if q.msgs.ExpireIfDue(&it) {
			if !k.waiting.Empty() { // Discarding has not removed the key's last message
				f.keys.remove(k, order)
			}
		} else {
			return f.deliver(c, k, &it)
		}
		if !q.msgs.StepRemoval() {
			q.stallBriefly()
			return d, tryAgain
		}
	}
	if f.behind {
		if q.stallBriefly(); !f.unreadable { // the index is empty now, so the scan needs no memory
			q.host.Continue()
		}
		return d, tryAgain
	}
	return d, empty
}

func (f *fair) deliver(c *Consumer, k *fairKey, it *queue.Item) (d Delivery, _ outcome) {
	q := f.q
	if !q.reserved(it.Seq) {
		return d, empty
	}
	if admitted := q.mayRead(c, it) && q.load(it, &d.Message) && q.admit(c, it, &d.Message); !admitted {
		return Delivery{}, tryAgain
	}
	f.keys.served(k)
	if !c.NoAck {
		f.keys.hold(k, it.Seq)
	}
	f.keys.remove(k, fairOrder(it))
	q.deliverOutOfOrder(c, it, &d)
	return d, found
}

func (f *fair) backlog(*Consumer) uint64  { return uint64(f.keys.waiting) }
func (f *fair) caughtUp(c *Consumer) bool { return f.plain.caughtUp(c) && !f.q.scanLag.continues }

func (f *fair) stats(sq *queue.Queue, ready uint64) Stats {
	s := Stats{FairKeys: uint64(f.keys.listed), LargestBacklog: uint64(f.keys.largestBacklog), ShortOfMemory: !f.retryAt.IsZero()}
	if f.behind {
		s.Unscanned = min(seqs.Minus(sq.NextSeq(), f.cursor+1), seqs.Minus(ready, uint64(f.keys.waiting)))
	}
	return s
}

func (f *fair) largestBacklogs(n int) []KeyBacklog { return f.keys.largest(n) }

func (f *fair) noteChange(seq uint64) {
	if seq <= f.cursor {
		f.changed.Add(seq)
		f.q.host.Continue()
	}
}

func (f *fair) Claiming(_ *tracker.Holder, it queue.Item) bool {
	f.noteChange(it.Seq)
	return true
}

func (f *fair) Settled(seq uint64) { f.keys.release(seq) }

func (f *fair) Ready(seq uint64, priority uint8) {
	f.noteChange(seq)
	if f.q.filters > 0 { // see grouped.Ready
		filtered{f.plain}.Ready(seq, priority)
	}
}

// Discarding removes a message from its key at once, or a queue without consumers would keep every dropped message in its index.
func (f *fair) Discarding(_ control.Fate, it queue.Item) {
	var m queue.Message
	if it.Seq > f.cursor || !f.q.load(&it, &m) { // get removes an unreadable message later
		return
	}
	f.q.msgs.ChargeRead(len(m.Body))
	id, _ := f.keyOf(&m)
	if k := f.keys.byID[id]; k != nil {
		f.keys.remove(k, fairOrder(&it))
	}
}

// Purged restarts the scan, which finds any messages published since the purge.
func (f *fair) Purged() {
	f.keys.clear()
	f.cursor, f.changed = 0, seqs.Set{}
	f.q.host.Continue()
}
