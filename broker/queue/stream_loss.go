package queue

import (
	"encoding/binary"
	"math/bits"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/varint"
)

// MaxKeptSegments is the maximum length of LoseSegment.Keep.
const MaxKeptSegments = 64

// LoseSegment removes a committed segment of which no replica has an intact copy. The ledger counts the lost messages as corrupt, or as lost
// in a forced recovery. Answer.Count is their number. Answer.Status is Stale if the stream has no such segment, or if Keep is invalid.
type LoseSegment struct {
	Queue      ID
	Number     uint64
	InRecovery bool
	// Keep describes new files with the intact parts of the segment, which replace it. They must be ascending, disjoint and inside the
	// segment, must begin and end with a message, and must not split a sub-batch. Apply sets their Queue and gives them new numbers, of
	// which Answer.Seq is the first.
	Keep []Segment
}

func (LoseSegment) command() {}

// Level returns the lowest level that supports the command.
func (LoseSegment) Level() uint64 { return level.Fourth }

func (c LoseSegment) stream() ID { return c.Queue }

func (c LoseSegment) applyToStream(q *Queue, m moment) Answer {
	committed := m.segments.committed(c.Number)
	if committed == nil || committed.Queue != q.id || !committed.canKeep(c.Keep) {
		return Answer{Status: Stale}
	}
	old, a := *committed, &q.stream.archive
	answer, at := Answer{Status: Applied, Count: old.Messages()}, a.search(old.First)
	a.delete(at, at+1)
	m.segments.remove(old.Number)
	for i, kept := range c.Keep {
		kept.Queue, kept.Number = q.id, m.segments.nextNumber()
		kept.gaps = old.gaps.Within(kept.First-old.First, kept.Last-old.First)
		a.insert(at+i, old.part(kept))
		m.segments.add(q, &kept)
		answer.Count -= kept.Messages()
		if i == 0 {
			answer.Seq = kept.Number
		}
	}
	as := DiscardedCorrupt
	if c.InRecovery {
		as = DiscardedInRecovery
	}
	q.countArchivedRemoval(m, as, answer.Count)
	return answer
}

func (s *Segment) canKeep(parts []Segment) bool {
	next := s.First
	for _, part := range parts {
		if part.First < next || part.Last < part.First || part.Last > s.Last || part.Oldest > part.Newest {
			return false
		}
		if s.Next(part.First) != part.First || s.Next(part.Last) != part.Last {
			return false
		}
		next = part.Last + 1
	}
	return len(parts) <= MaxKeptSegments
}

// part returns the record for a new file with some of f's messages. It estimates the runs and the owners' shares.
func (f *file) part(s Segment) file {
	part := file{Segment: s, runs: max(scale(f.runs, s.Messages(), f.Messages()), 1), lastChunk: min(max(f.lastChunk, s.First), s.Last)}
	for _, share := range f.owners {
		if bytes := scale(share.bytes, min(s.Bytes, f.Bytes), f.Bytes); bytes > 0 {
			part.owners = append(part.owners, ownerShare{share.owner, bytes})
		}
	}
	return part
}

// scale returns n * part / whole, for 0 < whole and part <= whole.
func scale(n, part, whole uint64) uint64 {
	high, low := bits.Mul64(n, part)
	quotient, _ := bits.Div64(high, low, whole)
	return quotient
}

const keptSegmentBytes = 7 * 8

func (c LoseSegment) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	dst = varint.AppendBool(le.AppendUint64(appendTag(dst, tagLoseSegment, c.Queue), c.Number), c.InRecovery)
	dst = le.AppendUint32(dst, uint32(len(c.Keep)))
	for _, s := range c.Keep {
		for _, v := range [...]uint64{s.First, s.Last, s.Bytes, uint64(s.Oldest), uint64(s.Newest), s.Size, s.Checksum} {
			dst = le.AppendUint64(dst, v)
		}
	}
	return dst
}

func (r *reader) keptSegments(q ID) []Segment {
	n := r.Count32(keptSegmentBytes)
	if n == 0 {
		return nil
	}
	list := make([]Segment, n)
	for i := range list {
		list[i] = Segment{
			Queue: q, First: r.Uint64(), Last: r.Uint64(), Bytes: r.Uint64(),
			Oldest: int64(r.Uint64()), Newest: int64(r.Uint64()), Size: r.Uint64(), Checksum: r.Uint64(),
		}
	}
	return list
}
