package group

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// streamEvents wakes the goroutines that depend on the state of streams, so that none of them polls. It is guarded by the state lock.
type streamEvents struct {
	readers map[queue.ID]chan struct{} // closed when the stream changes

	onSegments []chan<- struct{} // signaled when a segment is closed, committed or removed
	segments   uint64            // the last result of State.SegmentChanges

	archiver *archiver // nil unless this replica leads
}

// applied is called after a batch of entries.
func (e *streamEvents) applied(s *queue.State, touched []queue.ID) {
	if len(e.readers) > 0 {
		for _, id := range touched {
			if changed := e.readers[id]; changed != nil {
				close(changed)
				delete(e.readers, id)
			}
		}
	}
	if e.archiver != nil {
		e.archiver.appliedLocked(s, touched)
	}
	if e.segments != s.SegmentChanges() {
		e.segmentsChanged(s)
	}
}

// restored is called after a snapshot has replaced the state.
func (e *streamEvents) restored(s *queue.State) {
	e.wakeReaders()
	e.segmentsChanged(s)
}

func (e *streamEvents) segmentsChanged(s *queue.State) {
	e.segments = s.SegmentChanges()
	for _, c := range e.onSegments {
		wait.Signal(c)
	}
}

// nextChange returns a channel that is closed when the stream may have changed.
func (e *streamEvents) nextChange(id queue.ID) <-chan struct{} {
	if e.readers == nil {
		e.readers = make(map[queue.ID]chan struct{})
	}
	if e.readers[id] == nil {
		e.readers[id] = make(chan struct{})
	}
	return e.readers[id]
}

func (e *streamEvents) wakeReaders() {
	for _, changed := range e.readers {
		close(changed)
	}
	e.readers = nil
}
