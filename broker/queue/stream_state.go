package queue

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/archive"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// streamState is the part of a queue that only streams have. It requires level 4.
type streamState struct {
	archive    archive.List
	offsets    tracking.Offsets
	publishers tracking.Publishers

	// These fields are not replicated.
	offsetsChanged, publishersChanged uint64 // log indexes; see recording.go
	caughtUpAt                        int64  // when old messages last arrived from another cluster, in Unix nanoseconds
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
	return s == nil || (s.archive.Empty() && len(s.offsets) == 0 && s.publishers.Len() == 0)
}

// mayBeStream reports whether the queue is a stream, or has no settings yet.
func (q *Queue) mayBeStream() bool { return q.settings.Stream || q.unconfigured() }

// streamCommand is a command that changes a stream's segments, offsets or publishers. It never creates a queue.
type streamCommand interface {
	Command
	stream() ID
	// appendTo encodes the command for a control batch.
	appendTo(dst []byte) []byte
	applyToStream(q *Queue, m moment) Result
}

func (s *State) applyStreamCommand(m moment, c streamCommand) Result {
	s.level = max(s.level, level.Fourth, LevelFor([]Command{c}))
	m.level = s.level
	s.openLedgers()
	answer := Result{Status: NoQueue}
	s.on(c.stream(), func(q *Queue) uint64 {
		before := s.segments.Changes()
		if q.mayBeStream() {
			answer = c.applyToStream(q, m)
		}
		if q.stream != nil { // most stream commands change offsets
			q.stream.offsetsChanged = m.index
		}
		if s.segments.Changes() != before {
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
//	give up segment  like lose segment, with "by operator" as the flag
//	return segment   number u64
//	offload segment  number u64, checksum u64, uploader as a name
//	recall segment   number u64
//	store offsets    named values
//	delete offset    name
//	declare publisher reference and node as names, epoch u64, replaced generation u64
//	mark copy        copy u64
//	restore tracking backup u64, from u64, offsets and publishers as named values
//	named values: count u32, each: name, value u64
//	name: length u32 and bytes
//
// In a snapshot, a queue's stream state follows its ledger:
//
//	segments: see archive.List.Append
//	offsets as named values, by name
//	publishers uv, least recently used first, each: name, ID uv, stored u8, generation uv, node as a name, epoch uv
const (
	// hasStream is set in the bitmask of a queue's ledger counters if the stream state follows.
	hasStream = 1 << 62
	// hasSegments is set in a snapshot's level if the last segment number follows.
	hasSegments = 1 << 32
)

func (q *Queue) appendStream(dst []byte) []byte {
	dst = q.stream.archive.Append(dst)
	return q.stream.publishers.Append(tracking.AppendValues(dst, q.Offsets()))
}

// restoreStream decodes the output of appendStream. Once the queue has its runs, restoreSegments must complete the result.
func (q *Queue) restoreStream(r *reader) {
	s := q.needStream()
	s.archive.Restore(&r.Reader, q.id)
	if r.Failed() {
		return
	}
	s.offsets.Restore(&r.Reader)
	s.publishers.Restore(&r.Reader)
	if s.empty() {
		r.Fail()
	}
}

// restoreSegments checks a restored queue's segments against its runs, and adds them to the index.
func (q *Queue) restoreSegments(x *archive.Index) error {
	a := &q.streamOrEmpty().archive
	segments := slices.Collect(q.Segments(0))
	if n := len(a.Files()); n > 0 && a.Files()[n-1].Last >= q.firstInLog() {
		return malformed("segment that overlaps later messages")
	}
	if p := a.Pending; p != nil {
		f := q.measure(func(f *archive.File) bool { return f.Last >= p.Last })
		if f.Runs == 0 || f.Last != p.Last {
			return malformed("pending segment")
		}
		f.Number, f.Chunked = p.Number, p.Chunked
		a.Pending, segments = &f, append(segments, f.Segment)
	}
	for _, s := range segments {
		if s.Number > x.Last || x.Has(s.Number) {
			return malformed("number of a segment")
		}
		x.Add(a, &s)
	}
	return nil
}
