package leader

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// queueRuntime is the leader's in-memory state of one queue: its consumers, unacknowledged messages and requeued
// messages. It is lost with the leadership, and the next leader rebuilds it from the edges' Resume requests.
type queueRuntime struct {
	id       queue.ID
	settings queue.Settings            // as applied last
	stream   bool                      // streams do not use the delivery and settlement fields
	next     uint64                    // numbers < next were applied at the last refresh
	cursor   uint64                    // every number <= cursor has been handed out, returned or settled once, or is in back
	unacked  map[uint64]unackedMessage // delivered and not yet settled
	gone     map[uint64]bool           // settled, not applied yet: those that come back (true), all above cursor or claimed, all where messages have a TTL; see noteLeaving
	leaving  int                       // settled, and not known to be applied
	ended    uint64                    // of those and all before, what does not come back; see away
	settled  uint64                    // how many messages of the queue were settled when ended was 0
	back     minHeap[key]              // ready again; all that is ready when messages have priorities
	ranked   bool                      // they have
	ranks    uint8                     // the highest priority, by which the keys in back are made

	unackedBytes, leavingBytes uint64        // of bodies, as far as known
	unackedPeak, goneMost      int           // peak sizes of unacked and gone
	allAway                    *atomic.Int64 // the engine's count of unacknowledged and leaving messages in all queues

	subs   []*sub // oldest first
	turn   int    // whose turn it is among subs
	picked int    // whom pick returned
	sole   *sub   // the single active consumer
	aside  *sub   // holds what an operator moves; no consumer
	pins   *pins  // the deliveries that transactions are settling
	had    bool   // has had a consumer

	browsers *browsers // nil if there are none
	drains   []pendingDrain

	groups    *grouping // nil without message groups
	filtered  int       // how many of subs have a filter
	overtaken uint64    // the highest number that was delivered out of order; see scan.go
	scanLag   scanLag

	mark          uint64   // numbers <= mark are reserved in the log: may be delivered
	handed        uint64   // the highest number that this or an earlier leader may have handed out
	seenBefore    uint64   // numbers <= seenBefore may have been delivered by an earlier leader
	seen          uint64   // the highest number that a consumer has settled
	above         []uint64 // delivered numbers above seen, in order; some are no longer unacknowledged
	behind        uint64   // in this dispatch: what comes back below it comes after what a consumer may have seen
	marking       bool     // a Mark is in flight
	markRollbacks int      // Marks in flight that lower the reservation; nothing is delivered meanwhile
	gets          []pendingGet
	returning     int       // requeues that are not applied yet: what comes next may be among them
	stalled       bool      // somebody waits for messages that may not go out yet
	sealing       bool      // a delete with if-unused is in progress: no new consumers
	deletingUntil time.Time // a deletion is expected by this time; until then, consumers and declares are refused

	retries       retries         // what waits before it is ready again
	since         time.Time       // when this leader began
	timer         timerEvent      // schedules the queue when its next deadline is due
	expiry        expiryState     // message TTLs
	head          head            // of a stream
	lastReported  unackedReport   // the unacknowledged totals last reported to the log
	deadLetters   deadLetterState // dead-lettered messages that have not reached their targets
	used          time.Time       // when somebody used the queue last, if it has no consumers
	reported      time.Time       // when Config.Expired was last called for it
	events        *stats.Tally    // what happened to its messages; nil: nothing yet
	statsDirty    bool            // the queue is in lengths.touched
	drainDeadline time.Time       // when the deleted queue is removed at the latest; zero if it is not deleted

	clock TimeSource // Config.Clock
}

// unackedMessage is a delivered message that is not settled yet: its subscription, priority and body size.
type unackedMessage struct {
	s        *sub
	bytes    int    // unknownBytes: claimed by an edge, and never read here
	returned uint32 // which of its deliveries this is: see Span
	priority uint8
	claimed  bool // by an edge, or delivered out of order; not taken from its place here: it may be in back still
}

const unknownBytes = -1

func (e *Engine) newRuntime(sq *queue.Queue) *queueRuntime {
	seen := sq.Mark()
	if last, ok := e.before[sq.ID()]; ok {
		seen = min(seen, last)
	}
	q := &queueRuntime{
		id: sq.ID(), settings: sq.Settings(), stream: sq.Settings().Stream,
		unacked: make(map[uint64]unackedMessage), gone: make(map[uint64]bool),
		mark: sq.Mark(), handed: seen, seenBefore: seen,
		used: time.Now(),
	}
	q.settled = sq.NextSeq() - 1 - sq.Messages()
	q.groups = newGrouping(e.cfg.Log, q)
	q.note(sq)
	q.expiry.suspended = e.settings.pending()
	q.expiry.fresh = q.next // no consumer was waiting for the existing messages
	return q
}

// note takes over what dispatching needs of a queue's state. The caller holds the state's lock.
func (q *queueRuntime) note(sq *queue.Queue) {
	q.next = sq.NextSeq()
	if ranked := q.ranksNow(sq); ranked != q.ranked || q.ranks != q.settings.MaxPriority {
		q.ranked = ranked
		q.rank(sq)
	}
	q.mark = max(q.mark, sq.Mark())
	q.expiry.timed, q.expiry.partlyLoaded = sq.Timed(), partlyLoaded(sq)
	q.deadLetters.pending = sq.PendingDeadLetters()
}

// rankedAtOnce is the longest backlog that is put in order because of one message.
const rankedAtOnce = 1 << 20

// ranksNow tells whether messages have priorities: in quorum queues, which all could, once one
// comes that has, and until nothing is left of that time. To put them in order costs memory and time
// for each, so a long backlog of messages without priorities is delivered as it came first.
func (q *queueRuntime) ranksNow(sq *queue.Queue) bool {
	switch {
	case q.settings.MaxPriority == 0 || !q.settings.Quorum:
		return q.settings.MaxPriority > 0
	case q.ranked:
		return sq.Ranked() || len(q.unacked)+len(q.back) > 0
	}
	return sq.Ranked() && sq.Messages() <= rankedAtOnce
}

// rank puts what is ready in order again, when priorities have come or gone. The
// caller holds the state's lock.
func (q *queueRuntime) rank(sq *queue.Queue) {
	q.ranks = q.settings.MaxPriority
	q.gatherAbove()
	back := q.back
	q.back = nil
	for _, k := range back {
		if it, ok := sq.Lookup(k.seq()); ok {
			q.back.push(q.key(it.Seq, it.Priority))
		}
	}
}

// prioritized says whether messages overtake each other: then all that is ready
// is in back.
func (q *queueRuntime) prioritized() bool { return q.ranked }

// key is a message's place in back.
func (q *queueRuntime) key(seq uint64, priority uint8) key {
	return key(uint64(q.ranks-min(priority, q.ranks))<<seqBits | seq)
}

// handOut records a message as delivered to s and unacknowledged.
func (q *queueRuntime) handOut(s *sub, it queue.Item, bytes int) {
	q.addUnacked(it.Seq, unackedMessage{s: s, bytes: bytes, returned: it.Returned, priority: it.Priority})
}

func (q *queueRuntime) addUnacked(seq uint64, h unackedMessage) {
	before := len(q.unacked)
	q.unacked[seq] = h
	q.allAway.Add(int64(len(q.unacked) - before))
	q.rise(seq)
	q.unackedBytes += uint64(max(h.bytes, 0))
	h.s.unacked++
}

// removeUnacked removes seq from the unacknowledged messages of s. It returns false if s does not hold it.
func (q *queueRuntime) removeUnacked(s *sub, seq uint64) (h unackedMessage, ok bool) {
	h = q.unacked[seq]
	if h.s != s {
		return unackedMessage{}, false
	}
	q.unackedPeak = max(q.unackedPeak, len(q.unacked))
	delete(q.unacked, seq)
	q.allAway.Add(-1)
	q.unacked = lean(q.unacked, &q.unackedPeak)
	q.sink()
	q.unackedBytes -= uint64(max(h.bytes, 0))
	s.unacked--
	return h, true
}

// mapKept is how many places a map keeps, whatever is in it.
const mapKept = 4096

// lean is m, or a copy of what is left of it: Go's maps do not shrink, and a queue may
// live for years after a consumer that acknowledged nothing.
func lean[V any](m map[uint64]V, most *int) map[uint64]V {
	if *most <= mapKept || len(m) > *most/8 {
		return m
	}
	*most = len(m)
	left := make(map[uint64]V, len(m)) // a clone would be as large
	maps.Copy(left, m)
	return left
}

// putBack makes a message ready again.
func (q *queueRuntime) putBack(seq uint64, priority uint8) {
	if seq <= q.cursor { // otherwise the cursor will reach it
		q.back.push(q.key(seq, priority))
	}
	if q.groups != nil {
		q.groups.requeue(seq)
		q.groups.release(seq)
	}
	if q.filtered > 0 {
		q.offer(seq, priority)
	}
}

// isUnacked reports whether a subscription holds seq.
func (q *queueRuntime) isUnacked(seq uint64) bool { return q.unacked[seq].s != nil }

// taken reports whether seq is being settled, is held by a consumer, or is waiting for a delayed requeue.
func (q *queueRuntime) taken(seq uint64) bool {
	if q.isUnacked(seq) || q.retries.waits(seq) {
		return true
	}
	_, gone := q.gone[seq]
	return gone
}

// unackedBy lists the unacknowledged messages of s, in order.
func (q *queueRuntime) unackedBy(s *sub) []uint64 {
	if s.unacked == 0 {
		return nil
	}
	seqs := make([]uint64, 0, s.unacked)
	for seq, h := range q.unacked {
		if h.s == s {
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	return seqs
}

// unackedRanges lists all unacknowledged messages, in order.
func (q *queueRuntime) unackedRanges() []queue.Range {
	ranges := make([]queue.Range, 0, len(q.unacked))
	for _, seq := range slices.Sorted(maps.Keys(q.unacked)) {
		ranges = appendSeq(ranges, seq)
	}
	return ranges
}

// appendSeq adds a number that is not below the last.
func appendSeq(ranges []queue.Range, seq uint64) []queue.Range {
	if n := len(ranges); n > 0 && ranges[n-1].Last+1 == seq {
		ranges[n-1].Last = seq
		return ranges
	}
	return append(ranges, queue.Range{First: seq, Last: seq})
}

// admitted is how many messages of a priority queue are scanned while the state is locked.
const admitted = 4096

// admit puts what has come since into back; false when there is more. The caller
// holds the state's lock.
func (q *queueRuntime) admit(sq *queue.Queue) bool {
	for range admitted {
		it, ok := sq.After(q.cursor)
		if !ok {
			return true
		}
		if !q.taken(it.Seq) {
			q.back.push(q.key(it.Seq, it.Priority))
		}
		q.cursor = it.Seq
	}
	return false
}

// item finds the next ready message: the lowest number that was requeued or never delivered, at the highest
// priority. It does not remove the message; see take. The caller holds the state's lock.
func (q *queueRuntime) item(sq *queue.Queue) (queue.Item, bool) {
	for len(q.back) > 0 {
		seq := q.back[0].seq()
		if it, ok := sq.Lookup(seq); ok && !q.taken(seq) && !q.postponed(&it) {
			return it, true
		}
		q.back.pop() // settled meanwhile: purged, expired, or answered by an earlier holder
	}
	for !q.prioritized() {
		it, ok := sq.After(q.cursor)
		if !ok {
			return it, false
		}
		if !q.taken(it.Seq) && !q.postponed(&it) {
			return it, true
		}
		q.cursor = it.Seq
	}
	return queue.Item{}, false
}

// take moves past the message that item returned.
func (q *queueRuntime) take(it queue.Item) {
	if len(q.back) == 0 || q.back[0].seq() != it.Seq {
		q.cursor = it.Seq
		return
	}
	for len(q.back) > 0 && q.back[0].seq() == it.Seq { // twice when it was claimed from there, and returned
		q.back.pop()
	}
}

// ready counts the messages that wait for a consumer. The caller holds the state's lock.
func (q *queueRuntime) ready(sq *queue.Queue) uint64 {
	return less(sq.Messages(), q.away(sq)+uint64(len(q.retries.until)))
}

// away counts the messages in the state that are unacknowledged or whose settlement is in flight. A settlement may
// be applied before this goroutine is notified, so the state's own count of settled messages decides. The caller
// holds the state's lock.
func (q *queueRuntime) away(sq *queue.Queue) uint64 {
	settled := sq.NextSeq() - 1 - sq.Messages()
	if q.leaving == 0 && q.pins == nil {
		q.ended, q.settled = 0, settled
	}
	return uint64(len(q.unacked)+q.returning) + less(q.ended, less(settled, q.settled))
}

// readyBytes is the size of their bodies, as far as known.
func (q *queueRuntime) readyBytes(sq *queue.Queue) uint64 {
	return less(sq.Bytes(), q.unackedBytes+q.leavingBytes)
}

func less(n, by uint64) uint64 { return n - min(n, by) }
