package jmstopic

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/queue"
)

// MaxWork limits the steps (see filter.PassWork) that the selectors of all subscriptions may spend on one published message.
const MaxWork = 4 * filter.PassWork

// Selector applies a subscription's filters at publish time, so that unselected messages do not pile up while it has no consumer. The
// consumer applies the filters again, so it is always safe to store a message. A Selector is safe for concurrent use.
type Selector struct {
	Filters string // Terms.Filters; constant

	mu       sync.Mutex
	loaded   bool
	compiled *filter.Filter // nil if Filters is invalid, which is possible only if a client has declared the queue itself
	timed    bool           // the filter has called UTC(), so its result may differ at delivery time
}

// Refuses reports whether the subscription can never select m. It also returns the cost of the evaluation in steps.
func (s *Selector) Refuses(m *queue.Message) (refuses bool, work int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loaded {
		s.loaded = true
		if f, err := filter.Load(s.Filters, nil, s.now); err == nil {
			s.compiled = f
		}
	}
	if s.compiled == nil || s.timed {
		return false, 0
	}
	selected, work := s.compiled.Match(m)
	return !selected && !s.timed, work
}

func (s *Selector) now() time.Time {
	s.timed = true
	return time.Time{}
}
