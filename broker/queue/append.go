package queue

import (
	"time"

	"github.com/warrenmq/warren/broker/queue/internal/archive"
	"github.com/warrenmq/warren/broker/queue/internal/jobids"
)

// moment is the context for applying a log entry. It includes the entry's position and time, and the state's level.
type moment struct {
	index uint64
	term  uint64
	at    int64  // time at which the entry was appended, in Unix nanoseconds
	apply uint64 // identifies this Apply call: the current value of State.applies

	level  uint64  // the state's level before the entry
	totals *Totals // the state's totals, excluding the queue being changed

	windowLimit, idShare uint64 // see WindowLimit and idShare

	accounting *accounting // nil if the entry's effects are not counted
	segments   *archive.Index
	recordings *recordings // nil if there are none

	copying      bool // the entry has pieces for the copy of a moving queue
	admitted     bool // skip the queue's length limits, because capacity for the messages is already reserved
	idsTaken     bool // Queue.publishEach has taken the IDs of the unique jobs that are being appended
	refusesMoved bool // see State.refusesMoved
}

// outcome records which of a batch's messages were not stored.
type outcome struct {
	refused    []uint32 // ordinals (positions in the batch) of the refused messages
	duplicates uint64   // number of messages that were confirmed but dropped as duplicates
}

// publish appends a section's accepted messages to the queue. It records refused and duplicate messages in out.
func (q *Queue) publish(m moment, l *load, out *outcome) {
	s := l.section
	q.added += s.Bytes
	q.expireDeduplication(m)
	checked := m.refusesMoved || q.deduplicates(m, s) || (!m.admitted && !q.fit(q.waiting(m), 0, 0, uint64(s.Count), s.Bytes))
	if checked || s.Sequenced || (s.SubBatches && !q.mayBeStream()) {
		q.publishEach(m, l, out, checked)
		return
	}
	q.take(m, l, 0, s.Count, s.Bytes)
}

// take appends messages [i, j) of a publish batch's section to the queue.
func (q *Queue) take(m moment, l *load, i, j uint32, bytes uint64) {
	q.account(m, CountStored, uint64(j-i))
	if l.section.Scheduled && !q.defersDueTimes() {
		q.scheduleOrAppend(m, l, i, j)
		return
	}
	q.appendToTail(m, l, i, j, bytes)
}

func (q *Queue) appendToTail(m moment, l *load, i, j uint32, bytes uint64) {
	if len(l.readOwners()) > 1 {
		q.appendByOwner(m, l, i, j)
		return
	}
	q.appendRun(m, l, i, j, bytes)
}

// appendRun appends messages [i, j) of a section to the queue as one run. They must all have the same owner.
func (q *Queue) appendRun(m moment, l *load, i, j uint32, bytes uint64) {
	count, bytes := j-i, q.recordedSize(m, l, i, j, bytes)
	r := run{index: m.index, at: m.at, first: q.next, ordinal: l.section.First + i, count: count, live: count, bytes: clamp32(bytes)}
	q.assignIDs(m, l, i, j, jobids.Queued, r.first)
	q.next += uint64(count)
	q.bytes += bytes
	q.extend(r, q.extra(l, i, j).withOwner(l.owners.get(i), r.first))
	if m.recordings != nil {
		m.recordings.addRun(q, r)
	}
}

// extra returns the per-message attributes to store for messages [i, j) of a section. It returns nil if the queue needs no attributes.
func (q *Queue) extra(l *load, i, j uint32) *extra {
	timed := l.section.Timed
	ranked := l.section.Ranked && (q.settings.MaxPriority > 0 || q.unconfigured())
	sized := q.settings.MaxLengthBytes.Set
	if q.settings.Stream || (!timed && !ranked && !sized) {
		return nil
	}
	d := &details{}
	l.read()
	if timed {
		d.ttls = columnPart(l.ttls, i, j)
	}
	if ranked {
		d.priorities = columnPart(l.priorities, i, j)
	}
	if sized {
		d.sizes = columnPart(l.sizes, i, j)
	}
	if d.ttls == nil && d.priorities == nil && d.sizes == nil {
		return nil
	}
	return &extra{base: q.next - uint64(j-i), details: d}
}

// unconfigured reports whether the queue has no settings yet. This happens if a publish creates the queue before its settings arrive.
func (q *Queue) unconfigured() bool { return q.name == "" && *q.settings == Settings{} }

// exceeded reports whether new messages would exceed the limit. The arguments are, in order, the amount in the queue, its unacknowledged
// part (which limits ignore), and the amount to add.
func (l Limit) exceeded(have, held, more uint64) bool {
	n, ok := l.get()
	ready := have - min(held, have)
	return ok && (ready > n || more > n-ready)
}

// waiting measures the pending dead letters that count toward a queue's limits.
type waiting struct{ messages, bytes uint64 }

const (
	// deadLetterGrace is the delay before pending dead letters count toward their source queue's limits. If the target queues accept them
	// within this time, they use none of the source queue's capacity, which matches RabbitMQ's default behavior.
	deadLetterGrace = int64(time.Second)
	// A drop-head queue normally accepts every publish, so its pending dead letters could grow without bound if their target queues are
	// full. It therefore rejects publishes once the pending dead letters reach both its length limit and the corresponding floor below.
	deadLettersFloor     = 10_000
	deadLetterBytesFloor = 64 << 20
)

// allowForHops relaxes the limit check for a message that has already been dead-lettered, by discounting the dead letter backlog w.
// Otherwise two full queues that dead-letter to each other would refuse each other's messages forever. Each hop (past dead-lettering)
// subtracts the queue's length limit, but at least deadLettersFloor (deadLetterBytesFloor for bytes). The hop count is capped, so the
// backlog stays bounded even in a long chain of queues.
func (w waiting) allowForHops(s *Settings, hops uint8) waiting {
	messages, _ := s.MaxLength.get()
	bytes, _ := s.MaxLengthBytes.get()
	w.messages -= min(w.messages, uint64(hops)*max(messages, deadLettersFloor))
	w.bytes -= min(w.bytes, uint64(hops)*max(bytes, deadLetterBytesFloor))
	return w
}

// waiting returns the pending dead letters that count toward the queue's limits. None count until the oldest has been pending for
// deadLetterGrace, and then all do.
func (q *Queue) waiting(m moment) waiting {
	if q.dead.messages == 0 || m.at-q.dead.chunks[0].firstDeath() < deadLetterGrace {
		return waiting{}
	}
	return waiting{q.dead.messages, q.deadBytes}
}

// fit reports whether the queue's limits leave room for the given messages and bytes, with w as its dead letter backlog. taken and
// takenBytes cover messages that the caller has accepted but not yet appended.
func (q *Queue) fit(w waiting, taken, takenBytes, messages, bytes uint64) bool {
	s := q.settings
	if q.restored.RejectsPublishes() {
		return false
	}
	if s.Stream {
		return true // the leader enforces a stream's limits
	}
	if s.Overflow == DropHead {
		return !s.MaxLength.reached(w.messages, deadLettersFloor) && !s.MaxLengthBytes.reached(w.bytes, deadLetterBytesFloor)
	}
	taken, takenBytes = taken+q.Scheduled(), takenBytes+q.ScheduledBytes()
	reserved, reservedBytes := q.tx.reserved()
	taken, takenBytes = taken+reserved, takenBytes+reservedBytes
	return !s.MaxLength.exceeded(q.messages+w.messages+taken, q.heldMessages, messages) &&
		!s.MaxLengthBytes.exceeded(q.bytes+w.bytes+takenBytes, q.heldBytes, bytes)
}

// reached reports whether the limit is set and have >= max(limit, floor).
func (l Limit) reached(have, floor uint64) bool {
	n, ok := l.get()
	return ok && have >= max(n, floor)
}

// fits reports whether the queue's length limits leave room for message i of a publish batch's section.
func (q *Queue) fits(m moment, l *load, i uint32, taken, takenBytes uint64) bool {
	if m.refusesMoved && l.isMoved(i) {
		return false
	}
	w := q.waiting(m).allowForHops(q.settings, l.passed.get(i))
	return m.admitted || (q.hasRoomForIDs(m.totals.DeduplicationIDs, 1, m.idShare) && q.fit(w, taken, takenBytes, 1, uint64(l.sizes.get(i))))
}

// publishEach decides for each message, in order, whether to store it, refuse it or drop it as a duplicate. It continues after a refusal,
// because a smaller message may still fit. If checked is false, only the rules for stream entries apply, and nothing is allocated.
func (q *Queue) publishEach(m moment, l *load, out *outcome, checked bool) {
	if m.idsTaken = checked; checked {
		l.read()
	}
	var in incoming
	in.open(l)
	from, bytes := uint32(0), uint64(0) // start index and total size of the accepted messages not yet appended
	for i := uint32(0); i < l.section.Count; i += in.ordinals {
		in.read(i)
		v, publisher := q.checkEntry(&in)
		if v == store {
			if checked {
				v = q.admit(m, l, i, uint64(i-from), bytes)
			}
			if v != refuseFull {
				q.recordEntry(&in.entry, publisher)
			}
		}
		if v == store {
			bytes += uint64(in.size)
			continue
		}
		if i > from {
			q.take(m, l, from, i, bytes)
		}
		from, bytes = i+in.ordinals, 0
		q.leaveOut(m, l, i, from, v, out)
	}
	if from < l.section.Count {
		q.take(m, l, from, l.section.Count, bytes)
	}
}

// admit checks message i of a section against the queue's stamps, deduplication windows and limits. It records an accepted message.
func (q *Queue) admit(m moment, l *load, i uint32, taken, takenBytes uint64) verdict {
	switch {
	case q.isDuplicate(m, l, i):
		return dropDuplicate
	case !q.fits(m, l, i, taken, takenBytes):
		return refuseFull
	}
	q.recordStored(m, l, i)
	return store
}

// leaveOut records that the message with the indexes [i, j) of a section is not stored.
func (q *Queue) leaveOut(m moment, l *load, i, j uint32, v verdict, out *outcome) {
	n := uint64(j - i)
	switch {
	case v == dropDuplicate:
		out.duplicates += n
		q.account(m, CountDuplicate, n)
		q.reportArrival(m, l, i, Removal{Counter: CountDuplicate, Count: n})
		return
	case v == refuseEntry, n > 1:
		q.reportArrival(m, l, i, Removal{NotStored: NotStoredFull, Count: n})
	case q.refuse(m, l, i):
		return
	}
	for ; i < j; i++ {
		out.refused = append(out.refused, l.section.First+i)
	}
}

// refuse rejects a message. Under reject-publish-dlx, it also dead-letters the message, unless pending dead letters already fill the queue.
// It returns true if it dead-lettered a message that another queue forwarded. The caller must confirm such a message, because a nack would
// make the forwarding queue resend it, creating a second dead letter.
func (q *Queue) refuse(m moment, l *load, i uint32) (safe bool) {
	s, w, size := q.settings, q.waiting(m), l.sizes.get(i)
	full := w.messages > 0 && (s.MaxLength.exceeded(w.messages, 0, 1) || s.MaxLengthBytes.exceeded(w.bytes, 0, uint64(size)))
	if s.Overflow != RejectPublishDLX || !s.DeadLetters || full {
		if l.passed.get(i) == 0 { // a forwarding queue keeps its message and sends it again
			q.reportArrival(m, l, i, Removal{NotStored: NotStoredFull})
		}
		return false
	}
	q.reportArrival(m, l, i, Removal{Counter: DeadLetteredMaxLen})
	q.deadLetterRefused(m, l.section.First+i, size, l.readOwners().get(i))
	return l.passed.get(i) != 0
}

// load holds the per-message attributes (such as TTL and priority) of one section of a publish batch, decoded on first use. They must not
// be modified, because several queues may share them.
type load struct {
	batch   []byte
	section *Section
	done    bool

	fromBackup bool // whether a restore loads the section; set only after read, so that open resets it

	ownersRead bool // whether readOwners has run; owners are decoded separately from the other attributes
	owners     column[uint64]
	entries    uint32 // number of ordinals that are entries of the stream protocol; set by readOwners

	ttls       column[uint64]
	priorities column[uint16]
	sizes      column[uint32] // a sub-batch's size belongs to its first record
	dues       column[uint64] // dueTag values
	passed     column[uint8]  // hop count (at least 1) of each message that another queue forwarded; 0 for other messages
	stamps     []*Stamp       // deduplication stamps; nil if no message in the section has one
	arrivals   []arrival      // nil until readArrivals
}

func (l *load) open(batch []byte, s *Section) {
	l.batch, l.section = batch, s
	if l.done || l.ownersRead {
		*l = load{batch: batch, section: s}
	}
}

func (l *load) read() *load {
	if l.done {
		return l
	}
	l.done = true
	n := l.section.Count
	ttls, priorities, sizes := make([]uint64, n), make([]uint16, n), make([]uint32, n)
	passed := make([]uint8, n)
	if l.section.Stamped {
		l.stamps = make([]*Stamp, n)
	}
	var dues []uint64
	if l.section.Scheduled {
		dues = make([]uint64, n)
	}
	p, err := openPublish(l.batch)
	for i := uint32(0); err == nil && i < n; i += p.sameMessage(l.section, i) {
		m, err := p.message(l.section.First + i)
		if err != nil { // skip an unreadable message; Verify normally keeps malformed batches out of the log
			continue
		}
		ttls[i] = uint64(m.TTL + 1) // add 1 so that NoTTL (-1) is stored as 0
		priorities[i] = m.encodedPriority()
		sizes[i] = uint32(len(m.Body))
		if l.stamps != nil {
			l.stamps[i] = m.decodeStamp()
		}
		if dues != nil {
			dues[i] = uint64(m.Extensions.dueTag())
		}
		if m.flags&hasPassed != 0 {
			passed[i] = max(m.Hops, 1) // store at least 1, since 0 would mean "not forwarded"; a forwarded delayed message has 0 hops
		}
	}
	l.ttls, l.priorities, l.sizes = newColumn(ttls), newColumn(priorities), newColumn(sizes)
	l.passed, l.dues = newColumn(passed), newColumn(dues)
	return l
}
