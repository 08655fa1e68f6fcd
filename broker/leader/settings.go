package leader

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Revise changes a queue's settings unless the queue already has a newer revision. On return, it has these settings or newer ones.
func (e *Engine) Revise(ctx context.Context, c queue.Revise) error {
	return e.exec(ctx, func(done func()) {
		// If the change removes the dead-letter exchange, stop removing messages until the change commits. Otherwise a message could expire
		// under the old settings, and the new settings would then discard it instead of dead-lettering it.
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

// settingsPatience is how long a new leader holds back deliveries from queues with a TTL while it confirms that their settings are current.
// The wait is limited so that consumers can drain those queues even if the meta group has no leader.
const settingsPatience = 5 * time.Second

// settingsCheck keeps a new leader from discarding messages under a policy that was removed while the group had no leader. Until
// Config.SettingsVerified is closed, it suspends TTLs, length limits, retention, queue expiry and the sending of dead letters.
type settingsCheck struct {
	verified <-chan struct{} // Config.SettingsVerified; set to nil once that channel is closed
	deadline time.Time       // the end of settingsPatience
}

func (c *settingsCheck) pending() bool { return c.verified != nil }

// withholds reports whether a queue must deliver nothing because its message TTL may be outdated. Holding back only the messages past the
// TTL is not enough: if the TTL turns out to have been removed, they would be delivered after newer messages.
func (c *settingsCheck) withholds(s *queue.Settings) bool {
	return c.pending() && s.MessageTTL.Set && time.Now().Before(c.deadline)
}
