package queue

import (
	"iter"
	"slices"
	"sort"
	"time"
)

// archive holds the segments of one stream. They are always taken from the oldest runs, so every segment precedes every run. A segment never
// changes. Purge, LoseSegment and Forget remove it as a whole.
type archive struct {
	files   []file // ascending by sequence number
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

// insert adds a file at index i.
func (a *archive) insert(i int, f file) {
	a.files = slices.Insert(a.files, i, f)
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

// search returns the index of the first file that ends at or after seq.
func (a *archive) search(seq uint64) int { return len(a.files) - len(a.from(seq)) }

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
		n += f.Overlap(r)
	}
	return n
}

// Overlap returns how many of the segment's messages are in r.
func (s *Segment) Overlap(r Range) uint64 {
	first, last := max(s.First, r.First), min(s.Last, r.Last)
	if first > last {
		return 0
	}
	return s.messagesBefore(last+1) - s.messagesBefore(first)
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
