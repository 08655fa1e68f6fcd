package queue

import "cmp"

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

	gaps *gaps // known only to the state
}

// inSegment marks a Ref.Index that is a segment number instead of a log index.
const inSegment = 1 << 63

// Ref returns the address of the segment's message with the given sequence number.
func (s *Segment) Ref(seq uint64) Ref {
	return Ref{Index: inSegment | s.Number, Ordinal: uint32(seq - s.First)}
}

// Segment returns the number of the segment file that holds the message. It returns false if the message is in the log.
func (r Ref) Segment() (number uint64, ok bool) {
	return r.Index &^ inSegment, r.Index&inSegment != 0
}

// Messages returns the number of messages in the segment. A sub-batch counts once per record.
func (s *Segment) Messages() uint64 { return s.messagesBefore(s.Last + 1) }

// messagesBefore counts the messages below seq, which must not be below First.
func (s *Segment) messagesBefore(seq uint64) uint64 {
	next, missing := s.gaps.locate(seq - s.First)
	return next - missing
}

// Next returns the sequence number of the segment's first message at or after seq, which must not be above Last.
func (s *Segment) Next(seq uint64) uint64 {
	next, _ := s.gaps.locate(max(seq, s.First) - s.First)
	return s.First + next
}

func bySegmentNumber(a, b Segment) int { return cmp.Compare(a.Number, b.Number) }
