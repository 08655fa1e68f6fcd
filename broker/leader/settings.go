package leader

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Revise is like Configure, but for settings with a revision. On return, the queue has these settings or newer ones.
func (e *Engine) Revise(ctx context.Context, c queue.Revise) error {
	return e.exec(ctx, func(done func()) {
		// If the change removes the dead-letter exchange, suspend removals until it commits. Otherwise a message could expire under the old
		// settings, and then be discarded instead of dead-lettered under the new ones.
		q := e.queues[c.Queue]
		waits := q != nil && q.settings.DeadLetters && !c.Settings.DeadLetters
		if waits {
			q.msgs.BeginRevision()
		}
		e.control.Submit(c.Command(), func(queue.Answer) {
			if waits {
				q.msgs.EndRevision()
				e.touched(q.id)
			}
			done()
		})
	})
}

// settingsPatience is how long a new leader pauses deliveries from a queue with a TTL while the queue's settings are
// unverified. The pause is bounded so that queues can be drained while the meta group has no leader.
const settingsPatience = 5 * time.Second

// settingsCheck keeps a new leader from discarding messages under a policy that was removed while the group had no
// leader. Until Config.SettingsVerified is closed, no TTL, length limit, retention or queue expiry removes a message,
// and no dead letter is sent.
type settingsCheck struct {
	verified <-chan struct{} // Config.SettingsVerified; set to nil once that channel is closed
	deadline time.Time       // the end of settingsPatience
}

func (c *settingsCheck) pending() bool { return c.verified != nil }

// withholds reports whether deliveries must wait for the check. Skipping overdue messages would reorder them if the TTL was removed.
func (c *settingsCheck) withholds(s *queue.Settings) bool {
	return c.pending() && s.MessageTTL.Set && time.Now().Before(c.deadline)
}
