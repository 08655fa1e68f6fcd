package listener

import (
	"sync"
	"time"
)

// stopwatch adds up the time between calls to start and stop. The zero value is stopped. Its methods are safe for concurrent use.
type stopwatch struct {
	mu      sync.Mutex
	started time.Time // zero while stopped
	total   time.Duration
}

func (s *stopwatch) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started.IsZero() {
		s.started = time.Now()
	}
}

func (s *stopwatch) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.started.IsZero() {
		s.total += time.Since(s.started)
		s.started = time.Time{}
	}
}

// elapsed returns the total time, including the current interval if the stopwatch is running.
func (s *stopwatch) elapsed() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started.IsZero() {
		return s.total
	}
	return s.total + time.Since(s.started)
}
