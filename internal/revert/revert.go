// Package revert records the signs that a disk has gone back in time, for the log and for doctor. docs/internals/history.md has the rules by
// which Warren finds them. A Record's lock may be taken under any lock.
package revert

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/health"
)

const (
	// Kept is how long a node reports an event.
	Kept = 24 * time.Hour
	// maxPerCause limits the events of one cause. The oldest is dropped first, and remains in the log.
	maxPerCause = 100
)

// ErrDiverged is the reason for resynchronizing a replica that is intact, but belongs to an abandoned history.
var ErrDiverged = errors.New("the replica has entries that its leader lacks")

// Event is one sign of a revert.
type Event = health.Revert

// Record holds a node's recent events. A nil Record drops them.
type Record struct {
	logger *slog.Logger

	mu     sync.Mutex
	events []Event
}

// NewRecord returns an empty Record that also logs each event.
func NewRecord(logger *slog.Logger) *Record { return &Record{logger: logger} }

// Note logs an event and keeps it, with the current time. It ignores an event that the Record already has.
func (r *Record) Note(e Event) {
	if r == nil || !r.add(e) {
		return
	}
	attrs := []any{"cause", e.Cause, "event", e.What, "possible_loss", e.Loss}
	if e.Queue != "" {
		attrs = append(attrs, "vhost", e.VHost, "queue", e.Queue)
	}
	r.logger.Error("data has gone back in time, as after a restored disk snapshot", attrs...)
}

func (r *Record) add(e Event) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expire()
	oldest, count := 0, 0
	for i, known := range slices.Backward(r.events) {
		if e.At = known.At; e == known {
			return false
		}
		if known.Cause == e.Cause {
			oldest, count = i, count+1
		}
	}
	if count == maxPerCause {
		r.events = slices.Delete(r.events, oldest, oldest+1)
	}
	e.At = time.Now()
	r.events = append(r.events, e)
	return true
}

// Events returns the events of the last day, oldest first.
func (r *Record) Events() []Event {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expire()
	return slices.Clone(r.events)
}

func (r *Record) expire() {
	r.events = slices.DeleteFunc(r.events, func(e Event) bool { return time.Since(e.At) > Kept })
}
