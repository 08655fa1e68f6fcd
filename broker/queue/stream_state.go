package queue

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/gaps"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
	"github.com/warrenmq/warren/internal/varint"
)

// streamState is the part of a queue that only streams have. It requires level 4.
type streamState struct {
	archive    archive
	offsets    tracking.Offsets
	publishers tracking.Publishers
}

// noStream stands in for a missing streamState. It is never modified.
var noStream streamState

// streamOrEmpty returns the queue's stream state for reading.
func (q *Queue) streamOrEmpty() *streamState {
	if q.stream == nil {
		return &noStream
	}
	return q.stream
}

// needStream returns the queue's stream state for modification, creating it if necessary.
func (q *Queue) needStream() *streamState {
	if q.stream == nil {
		q.stream = new(streamState)
	}
	return q.stream
}

func (s *streamState) empty() bool {
	return s == nil || (len(s.archive.files) == 0 && s.archive.pending == nil && len(s.offsets) == 0 && s.publishers.Len() == 0)
}

// mayBeStream reports whether the queue is a stream, or has no settings yet.
func (q *Queue) mayBeStream() bool { return q.settings.Stream || q.unconfigured() }

// streamCommand is a command that changes a stream's segments, offsets or publishers. It never creates a queue.
type streamCommand interface {
	Command
	stream() ID
	// appendTo encodes the command for a control batch.
	appendTo(dst []byte) []byte
	applyToStream(q *Queue, m moment) Answer
}

func (s *State) applyStreamCommand(m moment, c streamCommand) Answer {
	s.level = max(s.level, level.Fourth)
	s.openLedgers()
	answer := Answer{Status: NoQueue}
	s.on(c.stream(), func(q *Queue) uint64 {
		before := s.segments.changes
		if q.mayBeStream() {
			answer = c.applyToStream(q, m)
		}
		if s.segments.changes != before {
			s.touch(q)
		}
		return 0
	})
	return answer
}

// In a control batch, these fields follow the queue ID:
//
//	close segment    last u64
//	commit segment   number u64, size u64, checksum u64
//	lose segment     number u64, in recovery u8, kept segments u32, each: first, last, bytes, oldest, newest, size, checksum as u64
//	store offsets    named values
//	delete offset    name
//	declare publisher reference and node as names, epoch u64, replaced generation u64
//	restore tracking backup u64, from u64, offsets and publishers as named values
//	named values: count u32, each: name, value u64
//	name: length u32 and bytes
//
// In a snapshot, a queue's stream state follows its ledger:
//
//	segments uv, each: number uv, first uv, last - first uv, bytes uv, oldest zigzag uv, newest zigzag uv, size uv, checksum u64,
//	    runs uv, last - last chunk uv, owners uv, each by owner: owner u64, bytes uv; gaps: uv length and bytes
//	pending segment: number uv (0: none), [last uv]
//	offsets as named values, by name
//	publishers uv, least recently used first, each: name, ID uv, stored u8, generation uv, node as a name, epoch uv
const (
	leastSegment    = 10 + 8
	leastOwnerShare = 8 + 1

	// hasStream is set in the bitmask of a queue's ledger counters if the stream state follows.
	hasStream = 1 << 62
	// hasSegments is set in a snapshot's level if the last segment number follows.
	hasSegments = 1 << 32
)

func (q *Queue) appendStream(dst []byte) []byte {
	a := &q.stream.archive
	dst = binary.AppendUvarint(dst, uint64(len(a.files)))
	for i := range a.files {
		dst = a.files[i].append(dst)
	}
	if a.pending == nil {
		dst = append(dst, 0)
	} else {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, a.pending.Number), a.pending.Last)
	}
	return q.stream.publishers.Append(tracking.AppendValues(dst, q.Offsets()))
}

func (f *file) append(dst []byte) []byte {
	dst = varint.AppendUvarints(dst, f.Number, f.First, f.Last-f.First, f.Bytes)
	dst = binary.AppendVarint(binary.AppendVarint(dst, f.Oldest), f.Newest)
	dst = binary.LittleEndian.AppendUint64(binary.AppendUvarint(dst, f.Size), f.Checksum)
	dst = varint.AppendUvarints(dst, f.runs, f.Last-f.lastChunk, uint64(len(f.owners)))
	for _, share := range f.owners {
		dst = binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, uint64(share.owner)), share.bytes)
	}
	return f.gaps.Append(dst)
}

// restoreStream decodes the output of appendStream. Once the queue has its runs, restoreSegments must complete the result.
func (q *Queue) restoreStream(r *reader) {
	s := q.needStream()
	var before file
	for range r.Count(leastSegment) {
		f := r.file(q.id)
		if r.Failed() || f.Number == 0 || f.First <= before.Last {
			r.Fail()
			return
		}
		s.archive.insert(len(s.archive.files), f)
		before = f
	}
	if number := r.Uvarint(); number != 0 {
		s.archive.pending = &file{Segment: Segment{Number: number, Last: r.Uvarint()}}
	}
	s.offsets.Restore(&r.Reader)
	s.publishers.Restore(&r.Reader)
	if s.empty() {
		r.Fail()
	}
}

func (r *reader) file(q ID) file {
	f := file{Segment: Segment{Queue: q, Number: r.Uvarint(), First: r.Uvarint()}}
	extent := r.Uvarint()
	f.Last, f.Bytes, f.Oldest, f.Newest = f.First+extent, r.Uvarint(), r.Varint(), r.Varint()
	f.Size, f.Checksum, f.runs = r.Uvarint(), r.Uint64(), r.Uvarint()
	lastRun := r.Uvarint()
	f.lastChunk = f.Last - lastRun
	valid := extent < maxSegmentMessages && f.First < highest-extent && f.Oldest <= f.Newest && f.runs > 0 && f.runs <= extent+1 && lastRun <= extent
	before, unowned := Owner(0), f.Bytes
	for range r.Count(leastOwnerShare) {
		share := ownerShare{Owner(r.Uint64()), r.Uvarint()}
		valid = valid && share.owner > before && share.bytes > 0 && share.bytes <= unowned
		f.owners, before, unowned = append(f.owners, share), share.owner, unowned-share.bytes
	}
	if !valid {
		r.Fail()
	}
	f.gaps = gaps.Read(&r.Reader, extent)
	return f
}

// restoreSegments checks a restored queue's segments against its runs, and adds them to the index.
func (x *segmentIndex) restoreSegments(q *Queue) error {
	a := &q.streamOrEmpty().archive
	segments := slices.Collect(q.Segments(0))
	if n := len(a.files); n > 0 && a.files[n-1].Last >= q.firstInLog() {
		return malformed("segment that overlaps later messages")
	}
	if p := a.pending; p != nil {
		f := q.measure(func(f *file) bool { return f.Last >= p.Last })
		if f.runs == 0 || f.Last != p.Last {
			return malformed("pending segment")
		}
		f.Number = p.Number
		a.pending, segments = &f, append(segments, f.Segment)
	}
	for _, s := range segments {
		if s.Number > x.last || x.places[s.Number].queue != nil {
			return malformed("number of a segment")
		}
		x.add(q, &s)
	}
	return nil
}
