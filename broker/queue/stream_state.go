package queue

import (
	"fmt"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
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

func (r *reader) streamCommand(tag byte, q ID) Command {
	switch tag {
	case tagCloseSegment:
		return CloseSegment{Queue: q, Last: r.Uint64()}
	case tagCommitSegment:
		return CommitSegment{Queue: q, Number: r.Uint64(), Size: r.Uint64(), Checksum: r.Uint64()}
	case tagLoseSegment:
		return LoseSegment{Queue: q, Number: r.Uint64(), InRecovery: r.Bool(), Keep: r.keptSegments(q)}
	case tagStoreOffsets:
		return StoreOffsets{Queue: q, Offsets: tracking.ReadValues(&r.Reader)}
	case tagDeleteOffset:
		return DeleteOffset{Queue: q, Name: tracking.ReadName(&r.Reader)}
	case tagDeclarePublisher:
		return r.declarePublisher(q)
	case tagRestoreTracking:
		return r.restoreTracking(q)
	default:
		panic(fmt.Sprintf("queue: command %d is not a stream command", tag))
	}
}
