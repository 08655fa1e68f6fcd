package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/jobids"
)

// Release moves scheduled messages to the tail of their queue. A queue's messages must be in log order, so its tail cannot point to old log
// entries. The command's own entry therefore carries a new copy of each message. Release skips any message that is no longer scheduled or
// is not yet due at the entry's timestamp. Result.Count is the number of messages appended.
type Release struct{ Copies }

// Redelay changes the delay of messages in a delayed message exchange's queue. The delay is stored as a TTL, so each message is replaced by
// a copy with a new TTL. Numbers holds sequence numbers. Settled messages are skipped. Result.Count is the number replaced.
type Redelay struct{ Copies }

// Copies lists messages of a queue that are to be replaced by copies. The copies are stored in the same log entry as the command.
type Copies struct {
	Queue   ID
	Section uint32   // index of the section holding the copies; Queue must be that section's only target
	Numbers []uint64 // numbers of the original messages, in section order

	messages Carried
}

// Reschedule changes the due time of scheduled messages. Result.Count is the number of messages found.
type Reschedule struct {
	Queue  ID
	Due    int64 // Unix milliseconds, from 0 to MaxDue
	Ranges []Range
}

// CancelScheduled drops scheduled messages without dead-lettering them. Result.Count is the number of messages found.
type CancelScheduled struct {
	Queue  ID
	Ranges []Range
}

func (Release) command()         {}
func (Redelay) command()         {}
func (Reschedule) command()      {}
func (CancelScheduled) command() {}

// Level returns the lowest level that supports the command.
func (Copies) Level() uint64 { return level.Third }

// Level returns the lowest level that supports the command.
func (Reschedule) Level() uint64 { return level.Third }

// Level returns the lowest level that supports the command.
func (CancelScheduled) Level() uint64 { return level.Third }

func (c Release) carry(m Carried) Command { c.messages = m; return c }
func (c Redelay) carry(m Carried) Command { c.messages = m; return c }
func (c Copies) carried() Carried         { return c.messages }

// scheduleCommand is a command that changes one queue's scheduled or delayed messages. These commands share one tag in a control batch. The
// queue ID is followed by a kind u8 and that kind's fields:
//
//	release    1, section u32, count u32, numbers u64
//	redelay    2, same fields as release
//	reschedule 3, due u64, ranges
//	cancel     4, ranges
//	drop       5, counter u8, ranges
type scheduleCommand interface {
	Command
	leveled
	queue() ID
	appendKind(dst []byte) []byte
	// applyTo returns the number of messages that the command affected.
	applyTo(q *Queue, m moment, l *load) uint64
}

const (
	kindRelease = iota + 1
	kindRedelay
	kindReschedule
	kindCancelScheduled
	kindDropScheduled
)

func (c Copies) queue() ID          { return c.Queue }
func (c Reschedule) queue() ID      { return c.Queue }
func (c CancelScheduled) queue() ID { return c.Queue }
func (c DropScheduled) queue() ID   { return c.Queue }

func (c Release) appendKind(dst []byte) []byte { return c.append(append(dst, kindRelease)) }
func (c Redelay) appendKind(dst []byte) []byte { return c.append(append(dst, kindRedelay)) }

func (c Reschedule) appendKind(dst []byte) []byte {
	return appendRanges(binary.LittleEndian.AppendUint64(append(dst, kindReschedule), uint64(c.Due)), c.Ranges)
}

func (c CancelScheduled) appendKind(dst []byte) []byte {
	return appendRanges(append(dst, kindCancelScheduled), c.Ranges)
}

func (c DropScheduled) appendKind(dst []byte) []byte {
	return appendRanges(append(dst, kindDropScheduled, byte(c.As)), c.Ranges)
}

func (c Copies) append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, c.Section)
	return appendU64s(appendCount32(dst, len(c.Numbers)), c.Numbers...)
}

func (r *reader) scheduleCommand(q ID) Command {
	switch r.Byte() {
	case kindRelease:
		return Release{r.copies(q)}
	case kindRedelay:
		return Redelay{r.copies(q)}
	case kindReschedule:
		if due := r.Uint64(); due <= MaxDue {
			return Reschedule{Queue: q, Due: int64(due), Ranges: r.ranges()}
		}
	case kindDropScheduled:
		return DropScheduled{Queue: q, As: r.counter(ClassDiscarded), Ranges: r.ranges()}
	case kindCancelScheduled:
		return CancelScheduled{Queue: q, Ranges: r.ranges()}
	}
	r.Fail()
	return nil
}

func (r *reader) copies(q ID) Copies {
	c := Copies{Queue: q, Section: r.Uint32()}
	c.Numbers = make([]uint64, r.Count32(8))
	for i := range c.Numbers {
		c.Numbers[i] = r.Uint64()
	}
	return c
}

func (s *State) applyScheduleCommand(m moment, c scheduleCommand) Result {
	s.level = max(s.level, c.Level())
	return s.on(c.queue(), func(q *Queue) uint64 {
		n := c.applyTo(q, m, &s.load)
		if n > 0 {
			s.touch(q)
		}
		return n
	})
}

func (c Release) applyTo(q *Queue, m moment, l *load) uint64 {
	return c.replace(q, m, l, func(number uint64, _ uint32) bool {
		r := q.schedule.find(number)
		if r == nil || (!r.tag.dueBy(m.at) && !q.defersDueTimes()) {
			return false
		}
		q.jobs.Free(jobids.Scheduled, number, number)
		return q.schedule.remove(Range{First: number, Last: number}) > 0
	})
}

func (c Redelay) applyTo(q *Queue, m moment, l *load) uint64 {
	return c.replace(q, m, l, func(seq uint64, size uint32) bool {
		var total removed
		q.modified.settle(Range{First: seq, Last: seq}, false)
		q.list.settle(Range{First: seq, Last: seq}, &total)
		q.jobs.Free(jobids.Queued, seq, seq)
		if total.messages == 0 {
			return false
		}
		q.subtractBytes(uint64(size))
		return true
	})
}

// replace calls remove for each original message, and appends the message's copy if the call returns true. It does nothing if the batch
// section does not match c.
func (c Copies) replace(q *Queue, m moment, l *load, remove func(number uint64, size uint32) bool) (n uint64) {
	if uint64(c.Section) >= uint64(len(c.messages.Sections)) {
		return 0
	}
	section := &c.messages.Sections[c.Section]
	if len(section.Queues) != 1 || section.Queues[0] != q.id || uint64(section.Count) != uint64(len(c.Numbers)) {
		return 0
	}
	l.open(c.messages.batch, section)
	defer l.open(nil, nil) // drop the reference to the batch, so that its memory can be freed
	l.read()
	found := make([]bool, len(c.Numbers)) // remove all originals before appending; a copy could get a number listed in c.Numbers and be removed too
	for i, number := range c.Numbers {
		found[i] = remove(number, l.sizes.get(uint32(i)))
		if found[i] {
			n++
		}
	}
	q.appendUnless(m, l, 0, section.Count, func(i uint32) bool { return !found[i] })
	return n
}

func (c Reschedule) applyTo(q *Queue, m moment, _ *load) (n uint64) {
	for _, r := range c.Ranges {
		n += q.schedule.setDue(r, c.Due)
	}
	if n > 0 {
		q.schedule.duesChanged = m.index
	}
	return n
}

func (c CancelScheduled) applyTo(q *Queue, m moment, _ *load) uint64 {
	return q.removeScheduled(m, c.Ranges, DiscardedByOperator)
}

func (c DropScheduled) applyTo(q *Queue, m moment, _ *load) uint64 {
	return q.removeScheduled(m, c.Ranges, c.As)
}
