package queue

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// NamedValue is a consumer's Name with the Value of its stored offset, or a publisher's Name with its highest stored publishing ID.
type NamedValue = tracking.NamedValue

// MaxStoredOffsets is the number of consumer names for which one stream stores an offset. Further names are refused, and none is evicted.
const MaxStoredOffsets = tracking.MaxOffsets

// StoreOffsets stores the offsets of named consumers, in order. The latest store wins, even if it is lower or past the end of the stream.
// The state does not interpret the values. They stay until they or the stream are deleted, regardless of retention and forced recovery.
//
// Answer.Count is the number of offsets stored. Answer.Refused lists the indexes of the others: their name is empty or longer than
// MaxStreamName, or it is new and the stream already has MaxStoredOffsets. Answer.Status is NoQueue if the group has no such stream.
type StoreOffsets struct {
	Queue   ID
	Offsets []NamedValue
}

// DeleteOffset deletes a consumer's stored offset. Answer.Count is 1 if there was one.
type DeleteOffset struct {
	Queue ID
	Name  string
}

func (StoreOffsets) command() {}
func (DeleteOffset) command() {}

// Level returns the lowest level that supports the command.
func (StoreOffsets) Level() uint64 { return level.Fourth }

// Level returns the lowest level that supports the command.
func (DeleteOffset) Level() uint64 { return level.Fourth }

func (c StoreOffsets) stream() ID { return c.Queue }
func (c DeleteOffset) stream() ID { return c.Queue }

func (c StoreOffsets) appendTo(dst []byte) []byte {
	return tracking.AppendValues(appendTag(dst, tagStoreOffsets, c.Queue), c.Offsets)
}

func (c DeleteOffset) appendTo(dst []byte) []byte {
	return tracking.AppendName(appendTag(dst, tagDeleteOffset, c.Queue), c.Name)
}

func (c StoreOffsets) applyToStream(q *Queue, _ moment) Answer {
	answer := Answer{Status: Applied}
	for i, offset := range c.Offsets {
		if q.needStream().offsets.Store(offset) {
			answer.Count++
		} else {
			answer.Refused = append(answer.Refused, uint32(i))
		}
	}
	return answer
}

func (c DeleteOffset) applyToStream(q *Queue, _ moment) Answer {
	if _, ok := q.Offset(c.Name); !ok {
		return Answer{Status: Applied}
	}
	delete(q.stream.offsets, c.Name)
	return Answer{Status: Applied, Count: 1}
}

// Offset returns a consumer's stored offset.
func (q *Queue) Offset(name string) (offset uint64, ok bool) {
	offset, ok = q.streamOrEmpty().offsets[name]
	return offset, ok
}

// OffsetCount returns the number of stored offsets.
func (q *Queue) OffsetCount() int { return len(q.streamOrEmpty().offsets) }

// Offsets lists the stored offsets, sorted by name.
func (q *Queue) Offsets() []NamedValue { return q.streamOrEmpty().offsets.Sorted() }
