package queue

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sort"
	"time"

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

// segmentIndex finds the segments of a group without visiting its queues.
type segmentIndex struct {
	last    uint64                  // the highest number ever assigned; the only replicated field
	places  map[uint64]segmentPlace // by the numbers of committed and pending segments
	recent  []uint64                // numbers of all pending segments, and of some that no longer are
	changes uint64
}

// segmentPlace is a segment's stream and first sequence number.
type segmentPlace struct {
	queue *Queue
	first uint64
}

func (x *segmentIndex) nextNumber() uint64 {
	x.last++
	return x.last
}

func (x *segmentIndex) add(q *Queue, s *Segment) {
	if x.places == nil {
		x.places = make(map[uint64]segmentPlace)
	}
	x.places[s.Number] = segmentPlace{q, s.First}
	x.recent = slices.DeleteFunc(append(x.recent, s.Number), func(number uint64) bool { return x.pending(number) == nil })
	x.changes++
}

func (x *segmentIndex) remove(number uint64) {
	delete(x.places, number)
	x.changes++
}

// pending returns the pending segment with the given number, or nil.
func (x *segmentIndex) pending(number uint64) *file {
	place, ok := x.places[number]
	if !ok {
		return nil
	}
	if f := place.queue.stream.archive.pending; f != nil && f.Number == number {
		return f
	}
	return nil
}

// committed returns the committed segment with the given number, or nil.
func (x *segmentIndex) committed(number uint64) *file {
	place, ok := x.places[number]
	if !ok {
		return nil
	}
	if files := place.queue.stream.archive.from(place.first); len(files) > 0 {
		return &files[0]
	}
	return nil
}

// Segment returns the committed segment with the given number.
func (s *State) Segment(number uint64) (segment Segment, ok bool) {
	if f := s.segments.committed(number); f != nil {
		return f.Segment, true
	}
	return segment, false
}

// Segments lists the group's committed segments by number. The cost does not depend on the number of queues.
func (s *State) Segments() []Segment {
	list := make([]Segment, 0, len(s.segments.places))
	for _, number := range slices.Sorted(maps.Keys(s.segments.places)) {
		if segment, ok := s.Segment(number); ok {
			list = append(list, segment)
		}
	}
	return list
}

// PendingSegments lists the group's pending segments by number. See Queue.PendingSegment. The cost does not depend on the committed ones.
func (s *State) PendingSegments() (list []Segment) {
	for _, number := range s.segments.recent {
		if pending := s.segments.pending(number); pending != nil {
			list = append(list, pending.Segment)
		}
	}
	slices.SortFunc(list, bySegmentNumber)
	return list
}

// LastSegment returns the highest segment number assigned so far. A lower number that is neither committed nor pending never returns.
func (s *State) LastSegment() uint64 { return s.segments.last }

// SegmentChanges returns a counter that increases whenever a segment is closed, committed, abandoned or removed. It is not replicated, so
// only values from the same State can be compared.
func (s *State) SegmentChanges() uint64 { return s.segments.changes }

// losingSegments returns a LoseSegment for each key of lost that is the Ref.Index of a committed segment.
func (s *State) losingSegments(lost map[uint64][]uint32, inRecovery bool) (cs []Command) {
	for _, index := range slices.Sorted(maps.Keys(lost)) {
		number, archived := Ref{Index: index}.Segment()
		if segment, ok := s.Segment(number); archived && ok {
			cs = append(cs, LoseSegment{Queue: segment.Queue, Number: number, InRecovery: inRecovery})
		}
	}
	return cs
}
