package leader

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Revise is Configure for settings with a revision. When it returns, the queue has those settings or newer ones.
func (e *Engine) Revise(ctx context.Context, c queue.Revise) error {
	return e.call(ctx, func(done func(reply)) {
		// A removal that is decided now would follow this command in the log. The old settings would cause it, and the new
		// ones would discard the message instead of dead-lettering it. So the queue waits for the commit.
		q := e.queues[c.Queue]
		waits := q != nil && q.settings.DeadLetters && !c.Settings.DeadLetters
		if waits {
			q.expiry.revising++
		}
		e.control.submit(c.Command(), func(a queue.Answer) {
			if waits {
				q.expiry.revising--
				q.expiry.restart()
				e.touched(q.id)
			}
			done(reply{answer: a})
		})
	}).err
}

// settingsPatience is how long a new leader withholds the deliveries of a queue with a TTL while it cannot verify its
// settings. It is bounded so that queues can be drained while the meta group has no leader.
const settingsPatience = 5 * time.Second

// settingsCheck keeps a new leader from discarding messages under a policy that was removed while the group had no
// leader. Until Config.SettingsVerified is closed, no TTL, length limit, retention or queue expiry removes a message,
// and no dead letter is sent.
type settingsCheck struct {
	verified <-chan struct{} // nil once it is closed
	deadline time.Time       // the end of settingsPatience
}

func (c *settingsCheck) pending() bool { return c.verified != nil }

// withholds reports whether a queue must not be served yet. That keeps its order if its TTL was removed.
func (c *settingsCheck) withholds(s *queue.Settings) bool {
	return c.pending() && s.MessageTTL.Set && time.Now().Before(c.deadline)
}

// untilVerified is the time in retries.until of a message that waits for the settings to be verified.
const untilVerified = math.MaxInt64

// holdOverdue sets a message aside if it has passed a TTL that is not verified yet, and reports whether it did.
// Such a message may neither be delivered nor expire.
func (q *queueRuntime) holdOverdue(it *queue.Item) bool {
	if it.Deadline.IsZero() || !q.hasTTL() || !q.expiry.overdue(it.Seq, it.Deadline.UnixNano(), q.clock.Now().UnixNano(), true) {
		return false
	}
	if q.retries.until == nil {
		q.retries.until = make(map[uint64]int64)
	}
	q.retries.until[it.Seq] = untilVerified
	return true
}

// resumeExpiry ends the suspension of expiry, and returns the messages that holdOverdue has set aside, oldest first.
func (q *queueRuntime) resumeExpiry() (held []queue.Range) {
	q.expiry.suspended = false
	for seq, until := range q.retries.until {
		if until == untilVerified {
			delete(q.retries.until, seq)
			held = append(held, queue.Range{First: seq, Last: seq})
		}
	}
	slices.SortFunc(held, func(a, b queue.Range) int { return cmp.Compare(a.First, b.First) })
	return held
}
