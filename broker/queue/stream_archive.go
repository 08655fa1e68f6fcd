package queue

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"sort"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

// archive holds the segments of one stream. They are always taken from the oldest runs, so every segment precedes every run. A segment is
// only ever removed as a whole: by Purge, LoseSegment or Forget.
type archive struct {
	files   []file // ascending by number and by sequence number
	pending *file  // nil unless a segment is closed but not committed

	messages, bytes, runs uint64 // sums over files
	owned                 ownedBytes
}

// file is a Segment and what the state must remember of the runs that it replaced.
type file struct {
	Segment
	runs      uint64
	lastChunk uint64       // first sequence number of the last run
	owners    []ownerShare // ascending; immutable
}

// ownerShare is the size of one user's messages in a segment.
type ownerShare struct {
	owner Owner
	bytes uint64
}

func (a *archive) add(f file) {
	a.files = append(a.files, f)
	a.messages, a.bytes, a.runs = a.messages+f.Messages(), a.bytes+f.Bytes, a.runs+f.runs
	for _, share := range f.owners {
		if a.owned == nil {
			a.owned = make(ownedBytes)
		}
		a.owned[share.owner] += share.bytes
	}
}

// delete removes files [i, j).
func (a *archive) delete(i, j int) {
	for _, f := range a.files[i:j] {
		a.messages, a.bytes, a.runs = a.messages-f.Messages(), a.bytes-f.Bytes, a.runs-f.runs
		for _, share := range f.owners {
			a.owned[share.owner] -= share.bytes
			if a.owned[share.owner] == 0 {
				delete(a.owned, share.owner)
			}
		}
	}
	a.files = slices.Delete(a.files, i, j)
	if len(a.files) == 0 {
		a.files, a.owned = nil, nil
	}
}

// find returns the index of the file with the given number.
func (a *archive) find(number uint64) (i int, ok bool) {
	return slices.BinarySearchFunc(a.files, number, func(f file, number uint64) int { return cmp.Compare(f.Number, number) })
}

// from returns the files that end at or after seq.
func (a *archive) from(seq uint64) []file {
	if n := len(a.files); n == 0 || a.files[n-1].Last < seq {
		return nil
	}
	return a.files[sort.Search(len(a.files), func(i int) bool { return a.files[i].Last >= seq }):]
}

// live counts the messages in r.
func (a *archive) live(r Range) (n uint64) {
	for _, f := range a.from(r.First) {
		n += f.overlap(r)
	}
	return n
}

// overlap returns how many of the segment's messages are in r.
func (s *Segment) overlap(r Range) uint64 {
	first, last := max(s.First, r.First), min(s.Last, r.Last)
	if first > last {
		return 0
	}
	return last - first + 1
}

// item returns one of the segment's messages. Only the file has the exact append time.
func (s *Segment) item(seq uint64) Item {
	return Item{Seq: seq, Ref: s.Ref(seq), At: time.Unix(0, s.Oldest)}
}

// Segments yields the stream's committed segments that end at or after seq, in order. The state must not change during the iteration.
func (q *Queue) Segments(seq uint64) iter.Seq[Segment] {
	return func(yield func(Segment) bool) {
		files := q.streamOrEmpty().archive.from(seq)
		for i := range files {
			if !yield(files[i].Segment) {
				return
			}
		}
	}
}

// SegmentFrom returns the first committed segment that ends at or after seq.
func (q *Queue) SegmentFrom(seq uint64) (s Segment, ok bool) {
	if files := q.streamOrEmpty().archive.from(seq); len(files) > 0 {
		return files[0].Segment, true
	}
	return s, false
}

// Archived returns the number of committed segments, and the number and total body size of their messages.
func (q *Queue) Archived() (segments int, messages, bytes uint64) {
	a := &q.streamOrEmpty().archive
	return len(a.files), a.messages, a.bytes
}

// LoseSegment removes a committed segment of which no replica has an intact copy. The ledger counts its messages as corrupt, or as lost in
// a forced recovery. Answer.Count is their number. Answer.Status is Stale if the stream has no such segment.
type LoseSegment struct {
	Queue      ID
	Number     uint64
	InRecovery bool
}

func (LoseSegment) command() {}

// Level returns the lowest level that supports the command.
func (LoseSegment) Level() uint64 { return level.Fourth }

func (c LoseSegment) stream() ID { return c.Queue }

func (c LoseSegment) appendTo(dst []byte) []byte {
	return appendBool(binary.LittleEndian.AppendUint64(appendTag(dst, tagLoseSegment, c.Queue), c.Number), c.InRecovery)
}

func (c LoseSegment) applyToStream(q *Queue, m moment) Answer {
	a := &q.streamOrEmpty().archive
	i, ok := a.find(c.Number)
	if !ok {
		return Answer{Status: Stale}
	}
	as := DiscardedCorrupt
	if c.InRecovery {
		as = DiscardedInRecovery
	}
	return Answer{Status: Applied, Count: q.removeSegments(m, Range{a.files[i].First, a.files[i].Last}, as)}
}
