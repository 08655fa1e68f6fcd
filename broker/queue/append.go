package queue

import "time"

// moment is when and where an entry is applied.
type moment struct {
	index uint64 // of the entry
	term  uint64 // of the entry
	at    int64  // when it was appended, Unix nanoseconds
	apply uint64 // State.applies

	level  uint64  // of the state before the entry
	totals *Totals // of the state, without the queue that is being changed

	accounting *accounting // nil: nothing is counted

	admitted     bool // the messages already have their room, so no limit refuses them
	refusesMoved bool // see State.refusesMoved
}

// outcome lists the messages of a batch that its queues did not store.
type outcome struct {
	refused    []uint32 // ordinals
	duplicates uint64   // dropped and confirmed
}

// publish appends the messages of a section that the queue accepts, and adds the others to out.
func (q *Queue) publish(m moment, l *load, out *outcome) {
	s := l.section
	q.expireDeduplication(m)
	if m.refusesMoved || q.deduplicates(m, s) || (!m.admitted && !q.fit(q.waiting(m), 0, 0, uint64(s.Count), s.Bytes)) {
		q.publishEach(m, l, out)
		return
	}
	q.take(m, l, 0, s.Count, s.Bytes)
}

// take stores the messages from place i up to place j of a section.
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

// appendRun appends messages that have the same owner.
func (q *Queue) appendRun(m moment, l *load, i, j uint32, bytes uint64) {
	count := j - i
	r := run{index: m.index, at: m.at, first: q.next, ordinal: l.section.First + i, count: count, live: count, bytes: clamp32(bytes)}
	q.next += uint64(count)
	q.bytes += bytes
	q.extend(r, q.extra(l, i, j).withOwner(l.owners.get(i), r.first))
}

// extra is what the queue must remember of single messages.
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
		d.ttls = l.ttls.part(i, j)
	}
	if ranked {
		d.priorities = l.priorities.part(i, j)
	}
	if sized {
		d.sizes = l.sizes.part(i, j)
	}
	if d.ttls == nil && d.priorities == nil && d.sizes == nil {
		return nil
	}
	return &extra{base: q.next - uint64(j-i), details: d}
}

// unconfigured says whether the queue was made by a message, before its settings were known.
func (q *Queue) unconfigured() bool { return q.settings == Settings{} }

// exceeded says whether so much more is too much, when what consumers hold does not count.
func (l Limit) exceeded(have, held, more uint64) bool {
	n, ok := l.get()
	ready := have - min(held, have)
	return ok && (ready > n || more > n-ready)
}

// waiting are the dead letters that count against a queue's limits.
type waiting struct{ messages, bytes uint64 }

const (
	// deadLetterGrace is how long dead-lettered messages may be pending before they count toward their queue's limits.
	// As in RabbitMQ, a message that its targets accept must not take up space in its source queue.
	deadLetterGrace = int64(time.Second)
	// A drop-head queue normally accepts every publish. It rejects publishes only when the dead-lettered messages that
	// wait for full targets reach both its limit and these minimums.
	deadLettersFloor     = 10_000
	deadLetterBytesFloor = 64 << 20
)

// beyond is what counts for a letter that was passed on so many times: it finds room until
// there are as many times more of them than a publisher does. So queues that dead-letter into
// each other do not wait for each other: what fills such a step was passed on as often, and
// has one more before it. And what goes through many queues does not gather without end
// before the last.
func (w waiting) beyond(s *Settings, hops uint8) waiting {
	messages, _ := s.MaxLength.get()
	bytes, _ := s.MaxLengthBytes.get()
	w.messages -= min(w.messages, uint64(hops)*max(messages, deadLettersFloor))
	w.bytes -= min(w.bytes, uint64(hops)*max(bytes, deadLetterBytesFloor))
	return w
}

// waiting are a queue's dead letters once the first of them has been pending for too long.
func (q *Queue) waiting(m moment) waiting {
	if q.dead.messages == 0 || m.at-q.dead.chunks[0].extra(0).death.at < deadLetterGrace {
		return waiting{}
	}
	return waiting{q.dead.messages, q.deadBytes}
}

// fit says whether the limits allow a number of further messages and their bytes, once those
// are in the queue that were taken already.
func (q *Queue) fit(w waiting, taken, takenBytes, messages, bytes uint64) bool {
	s := &q.settings
	if q.restored.rejectsPublishes() {
		return false
	}
	if s.Stream {
		return true // its limits are the leader's to keep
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

// reached says whether what there is comes up to both the limit, if it is set, and the floor.
func (l Limit) reached(have, floor uint64) bool {
	n, ok := l.get()
	return ok && have >= max(n, floor)
}

// fits is fit for one message of a section.
func (q *Queue) fits(m moment, l *load, i uint32, taken, takenBytes uint64) bool {
	if m.refusesMoved && l.isMoved(i) {
		return false
	}
	w := q.waiting(m).beyond(&q.settings, l.passed.get(i))
	return m.admitted || q.fit(w, taken, takenBytes, 1, uint64(l.sizes.get(i)))
}

// publishEach decides for each message in order whether it is dropped as a duplicate, stored or refused. A small
// message may fit where a larger one did not.
func (q *Queue) publishEach(m moment, l *load, out *outcome) {
	l.read()
	from, bytes := uint32(0), uint64(0) // the messages that are accepted but not appended yet
	for i := range l.section.Count {
		duplicate := q.isDuplicate(m, l, i)
		if !duplicate && q.fits(m, l, i, uint64(i-from), bytes) {
			q.recordStored(m, l, i)
			bytes += uint64(l.sizes.get(i))
			continue
		}
		if i > from {
			q.take(m, l, from, i, bytes)
		}
		from, bytes = i+1, 0
		if duplicate {
			out.duplicates++
			q.account(m, CountDuplicate, 1)
		} else if !q.refuse(m, l, i) {
			out.refused = append(out.refused, l.section.First+i)
		}
	}
	if from < l.section.Count {
		q.take(m, l, from, l.section.Count, bytes)
	}
}

// refuse does not take a message, and buries it where it is to be dead-lettered. Of those that
// are, only what another queue passes on is told to be safe: that queue would else send it
// again, to be buried once more. Letters that wait for too long let no more be buried.
func (q *Queue) refuse(m moment, l *load, i uint32) (safe bool) {
	s, w, size := &q.settings, q.waiting(m), l.sizes.get(i)
	if s.Overflow != RejectPublishDLX || !s.DeadLetters ||
		(w.messages > 0 && (s.MaxLength.exceeded(w.messages, 0, 1) || s.MaxLengthBytes.exceeded(w.bytes, 0, uint64(size)))) {
		return false
	}
	q.deadLetterRefused(m, l.section.First+i, size, l.readOwners().get(i))
	return l.passed.get(i) != 0
}

// load is what the messages of a section bring along. It is read from the batch when a queue
// first asks for it; its columns are not to be changed, for several queues may keep them.
type load struct {
	batch   []byte
	section *Section
	done    bool

	ownersRead bool // owners are read on their own: see readOwners
	owners     column[uint64]

	ttls       column[uint64]
	priorities column[uint16]
	sizes      column[uint32]
	dues       column[uint64] // of dueTag
	passed     column[uint8]  // on by queues: how often
	stamps     []*Stamp       // nil unless the section is stamped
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
	for i := range n {
		if err != nil {
			break
		}
		m, err := p.message(l.section.First + i)
		if err != nil { // no leader proposes such a batch, see Verify; nobody will ever read the message
			continue
		}
		ttls[i] = uint64(m.TTL + 1) // NoTTL is 0
		priorities[i] = m.named()
		sizes[i] = uint32(len(m.Body))
		if l.stamps != nil {
			l.stamps[i] = m.decodeStamp()
		}
		if dues != nil {
			dues[i] = uint64(m.Extensions.dueTag())
		}
		if m.flags&hasPassed != 0 {
			passed[i] = max(m.Hops, 1) // one that was delayed is not counted
		}
	}
	l.ttls, l.priorities, l.sizes = newColumn(ttls), newColumn(priorities), newColumn(sizes)
	l.passed, l.dues = newColumn(passed), newColumn(dues)
	return l
}
