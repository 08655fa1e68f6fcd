package removals

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// gatherTime is how long a warning is delayed, so that one warning covers a whole burst of removals.
	gatherTime = time.Second
	// repeatInterval is the minimum time between two warnings for one queue and reason.
	repeatInterval = time.Minute
	// maxSubjects limits the number of tracked (queue, reason) pairs. Further queues share one warning per reason.
	maxSubjects = 100
)

// warningFor returns the warning to log for messages discarded for reason c. It returns "" for discards that the user probably intended:
// those caused by a TTL, a length limit, a rejection or a purge.
func warningFor(s *queue.Settings, c queue.Counter) string {
	switch c {
	case queue.DiscardedDeliveryLimit:
		return "messages discarded at the delivery limit; set a dead-letter exchange to keep them"
	case queue.DeadLetterNoTarget:
		if s.Delays != "" {
			return "delayed messages discarded because they matched no queue when they became due; check the exchange's bindings"
		}
		return "dead-lettered messages discarded because they match no queue; check the dead-letter exchange and its bindings"
	case queue.DeadLetterCycle:
		return "dead-lettered messages discarded because their route is a cycle; check the dead-letter exchanges"
	case queue.DeadLetterWithQueue:
		return "dead-lettered messages discarded because their queue was deleted before their targets accepted them"
	case queue.DiscardedCorrupt, queue.DeadLetterCorrupt:
		return "corrupt messages discarded; check the node's disk"
	default:
		return ""
	}
}

// subject identifies a warning by queue and reason. Once maxSubjects is reached, further queues share a subject with an empty queue name.
type subject struct{ text, reason, vhost, queue string }

type tally struct {
	messages uint64 // since the last warning
	warned   time.Time
}

// warnings logs warnings from a separate goroutine. Observe cannot log directly, because it runs with a queue's state machine locked.
type warnings struct {
	logger *slog.Logger
	wake   chan struct{}

	mu       sync.Mutex
	subjects map[subject]tally
}

func newWarnings(logger *slog.Logger) *warnings {
	return &warnings{logger: logger, wake: make(chan struct{}, 1), subjects: make(map[subject]tally)}
}

func (w *warnings) add(s *queue.Settings, c queue.Counter, n uint64) {
	key := subject{warningFor(s, c), c.Reason(), s.VHost, s.Name}
	if key.text == "" {
		return
	}
	if s.Delays != "" && c == queue.DeadLetterNoTarget {
		key.reason = unroutableAfterDelay
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, tracked := w.subjects[key]; !tracked && len(w.subjects) >= maxSubjects {
		key.vhost, key.queue = "", ""
	}
	t := w.subjects[key]
	t.messages += n
	w.subjects[key] = t
	wait.Signal(w.wake)
}

func (w *warnings) run(ctx context.Context) {
	var due <-chan time.Time // nil while nothing is tracked
	for {
		select {
		case <-ctx.Done():
			w.flush(0)
			return
		case <-w.wake:
			if due == nil {
				due = time.After(gatherTime)
			}
		case <-due:
			due = nil
			if w.flush(repeatInterval) {
				due = time.After(gatherTime)
			}
		}
	}
}

// flush logs the pending warnings, skipping subjects already logged within interval. It reports whether any subjects are still tracked.
func (w *warnings) flush(interval time.Duration) (more bool) {
	due := make(map[subject]uint64)
	w.mu.Lock()
	for key, t := range w.subjects {
		switch {
		case time.Since(t.warned) < interval:
		case t.messages == 0:
			delete(w.subjects, key)
		default:
			due[key], w.subjects[key] = t.messages, tally{warned: time.Now()}
		}
	}
	more = len(w.subjects) > 0
	w.mu.Unlock()
	for key, messages := range due {
		where := []any{"vhost", key.vhost, "queue", key.queue}
		if key.queue == "" {
			where = []any{"queues", "others"}
		}
		w.logger.Warn(key.text, append(where, "reason", key.reason, "messages", messages)...)
	}
	return more
}
