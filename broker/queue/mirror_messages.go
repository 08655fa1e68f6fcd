package queue

import (
	"encoding/binary"
	"time"

	"github.com/warrenmq/warren/internal/varint"
)

// addMessages adds the source's messages with the numbers (after, through] to one list. The source has removed or never used the numbers
// that are in no span. The copy skips the numbers that it has already reached.
//
//	list u8, after uv, through uv as a delta, spans uv, each: numbers as in appendRangeAfter, at as a delta zigzag uv,
//	    [queued: bytes uv], [dead letters: seq uv, died as a delta from at zigzag uv, reason u8, returned uv, failed uv]
type addMessages struct {
	kind           listKind
	after, through uint64
	spans          []mirrorSpan
}

// mirrorSpan describes messages with consecutive numbers and otherwise equal attributes.
type mirrorSpan struct {
	first uint64
	count uint32
	at    int64  // append time in Unix nanoseconds, or the due time of scheduled messages in Unix milliseconds
	bytes uint64 // the size that the source has recorded; only a stream uses it, see stream_size.go

	// These fields describe dead letters.
	seq              uint64 // the first one's former sequence number, or 0 if the messages had none
	died             int64
	reason           Reason
	returned, failed uint32
}

const spanBytes = 16 // the usual encoded size of a span

func (s mirrorSpan) numbers() Range {
	return Range{First: s.first, Last: s.first + uint64(s.count) - 1}
}

// from returns the span without its first n messages.
func (s mirrorSpan) from(n uint32) mirrorSpan {
	s.bytes = share(s.bytes, uint64(n), uint64(s.count), uint64(s.count))
	s.first, s.count = s.first+uint64(n), s.count-n
	if s.seq != 0 {
		s.seq += uint64(n)
	}
	return s
}

func (s mirrorSpan) continuesWith(next mirrorSpan) bool {
	s = s.from(s.count)
	s.count, s.bytes = next.count, next.bytes
	return s == next
}

func (c *addMessages) append(dst []byte) []byte {
	dst = varint.AppendUvarints(append(dst, stepAddMessages, byte(c.kind)), c.after, c.through-c.after, uint64(len(c.spans)))
	last, at := c.after, int64(0)
	for _, s := range c.spans {
		dst = binary.AppendVarint(appendRangeAfter(dst, last, s.numbers()), s.at-at)
		switch c.kind {
		case queuedList:
			dst = binary.AppendUvarint(dst, uint64(clamp32(s.bytes)))
		case deadList:
			dst = append(binary.AppendVarint(binary.AppendUvarint(dst, s.seq), s.died-s.at), byte(s.reason))
			dst = varint.AppendUvarints(dst, uint64(s.returned), uint64(s.failed))
		}
		last, at = s.numbers().Last, s.at
	}
	return dst
}

func (r *reader) addMessages() *addMessages {
	c := &addMessages{kind: r.listKind(), after: r.numberAfter(0)}
	c.through = r.numberAfter(c.after)
	last, at, ordinals := c.after, int64(0), uint64(0)
	for n := r.Count(3); n > 0 && !r.Failed(); n-- {
		numbers := r.rangeAfter(last)
		s := mirrorSpan{first: numbers.First, count: uint32(rangeSize(numbers)), at: at + r.Varint()}
		ordinals += rangeSize(numbers)
		valid := numbers.Last <= c.through && ordinals <= maxPieceOrdinals
		switch c.kind {
		case queuedList:
			s.bytes = uint64(r.Uvarint32())
		case scheduledList:
			valid = valid && s.at >= 0 && s.at <= MaxDue
		default:
			s.seq, s.died, s.reason = r.numberAfter(0), s.at+r.Varint(), Reason(r.Byte())
			s.returned, s.failed = r.Uvarint32(), r.Uvarint32()
			valid = valid && s.reason >= Rejected && s.reason <= DeliveryLimited
		}
		if !valid {
			r.Fail()
		}
		c.spans, last, at = append(c.spans, s), numbers.Last, s.at
	}
	return c
}

func (c *addMessages) applyTo(q *Queue, s *State, m moment, command *mirror) Status {
	have := q.lastNumbers()[c.kind]
	switch {
	case have < c.after:
		return Gap
	case have >= c.through:
		return Applied
	}
	if len(c.spans) > 0 {
		section := c.sectionFor(q, m, command)
		if section == nil {
			return Stale
		}
		s.load.open(command.messages.batch, section)
		c.load(q, m, s.load.read(), command.first, have)
		s.load.open(nil, nil) // drop the reference to the batch, so that its memory can be freed
		s.awaitRemovals(q, true)
	}
	switch c.kind {
	case queuedList:
		q.next = c.through + 1
	case scheduledList:
		q.needSchedule().last = c.through
	default:
		q.died = c.through
	}
	return Applied
}

// sectionFor returns the section with the step's messages, or nil if q cannot store them.
func (c *addMessages) sectionFor(q *Queue, m moment, command *mirror) *Section {
	if uint64(command.section) >= uint64(len(command.messages.Sections)) {
		return nil
	}
	section, end := &command.messages.Sections[command.section], uint64(command.first)
	for i := range c.spans {
		end += uint64(c.spans[i].count)
	}
	ordered := func(l *list) bool { return l.endsBefore(m.index, section.First+command.first) }
	switch {
	case len(section.Queues) != 1, section.Queues[0] != q.id, end > uint64(section.Count), section.SubBatches && !q.settings.Stream:
		return nil
	case c.kind == queuedList && !ordered(&q.list), c.kind == scheduledList && q.schedule != nil && !ordered(q.schedule.owners):
		return nil
	}
	return section
}

// endsBefore reports whether a run that starts at the given message of the current entry may follow the list's runs; see reader.run. The
// list may be nil.
func (l *list) endsBefore(index uint64, ordinal uint32) bool {
	if l == nil || len(l.chunks) == 0 {
		return true
	}
	r := l.lastRun()
	return r.index != index || r.ordinal+r.count <= ordinal
}

// load stores the messages with numbers above have. The first span starts at message i of the section.
func (c *addMessages) load(q *Queue, m moment, l *load, i uint32, have uint64) {
	l.fromBackup = true // a stream takes its sizes from the spans
	l.readOwners()
	for _, span := range c.spans {
		end := i + span.count
		if span.numbers().Last > have {
			if span.first <= have {
				span = span.from(uint32(have + 1 - span.first))
			}
			q.account(m, CountStored, uint64(span.count))
			switch c.kind {
			case queuedList:
				q.mirrorQueued(m, l, span, end-span.count)
			case scheduledList:
				q.mirrorScheduled(m, l, span, end-span.count)
			default:
				q.mirrorDeadLetters(m, l, span, end-span.count)
			}
		}
		i = end
	}
}

// catchUpAge is the age of a mirrored message at which its stream is considered to be catching up.
const catchUpAge = int64(time.Minute)

func (q *Queue) mirrorQueued(m moment, l *load, span mirrorSpan, i uint32) {
	now := m.at
	m.at, q.next = span.at, span.first
	if !q.settings.Stream {
		q.appendUnless(m, l, i, i+span.count, func(uint32) bool { return false })
		return
	}
	q.appendRun(m, l, i, i+span.count, span.bytes)
	if now-span.at > catchUpAge {
		q.needStream().caughtUpAt = now
	}
}

func (q *Queue) mirrorScheduled(m moment, l *load, span mirrorSpan, i uint32) {
	for n := range span.count {
		q.pushScheduled(m, l, i+n, span.first+uint64(n), dueTag(l.dues.get(i+n)).withDue(span.at))
	}
}

func (q *Queue) mirrorDeadLetters(m moment, l *load, span mirrorSpan, i uint32) {
	m.at, q.died = span.at, span.first-1
	history := RestoreSpan{Reason: span.reason, Died: span.died, Returned: span.returned, Failed: span.failed}
	q.loadDeadLetters(m, &history, span.seq, l, i, i+span.count)
	q.account(m, deadLetteredFor(span.reason), uint64(span.count))
}
