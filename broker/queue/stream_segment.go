package queue

import (
	"cmp"

	"github.com/warrenmq/warren/broker/queue/internal/gaps"
	"github.com/warrenmq/warren/broker/queue/internal/ident"
)

// Segment describes a stream's segment file: an immutable copy of a range of messages, which replaces their runs. Every replica has the
// same bytes. Segments require level 4.
type Segment struct {
	Number      uint64 // unique in the group, starting at 1
	Queue       ID
	First, Last uint64 // sequence numbers of the file's first and last message
	Bytes       uint64 // total body size

	Oldest, Newest int64 // earliest and latest append time, in Unix nanoseconds

	Size     uint64 // size of the file
	Checksum uint64 // identifies the file's content

	gaps *gaps.List // known only to the state
}

// Ref returns the address of the segment's message with the given sequence number.
func (s *Segment) Ref(seq uint64) Ref {
	return Ref{Index: ident.InSegment | s.Number, Ordinal: uint32(seq - s.First)}
}

// Messages returns the number of messages in the segment. A sub-batch counts once per record.
func (s *Segment) Messages() uint64 { return s.messagesBefore(s.Last + 1) }

// messagesBefore counts the messages below seq, which must not be below First.
func (s *Segment) messagesBefore(seq uint64) uint64 {
	next, missing := s.gaps.Locate(seq - s.First)
	return next - missing
}

// Next returns the sequence number of the segment's first message at or after seq, which must not be above Last.
func (s *Segment) Next(seq uint64) uint64 {
	next, _ := s.gaps.Locate(max(seq, s.First) - s.First)
	return s.First + next
}

func bySegmentNumber(a, b Segment) int { return cmp.Compare(a.Number, b.Number) }
