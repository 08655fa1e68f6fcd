package leader

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Revise is like Configure, but for settings with a revision. On return, the queue has these settings or newer ones.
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

// settingsPatience limits a new leader's wait for verified settings. Queues with a TTL deliver nothing during that wait. The limit lets
// consumers drain those queues even if the meta group has no leader.
const settingsPatience = 5 * time.Second

// settingsCheck keeps a new leader from discarding messages under a stale policy. The policy may have been removed while the group had no
// leader. TTLs, length limits, retention, queue expiry and the sending of dead letters are all suspended until Config.SettingsVerified is
// closed.
type settingsCheck struct {
	verified <-chan struct{} // Config.SettingsVerified; set to nil once that channel is closed
	deadline time.Time       // the end of settingsPatience
}

func (c *settingsCheck) pending() bool { return c.verified != nil }

// withholds reports whether all deliveries must wait until the settings are verified. If only the seemingly expired messages waited, and
// the TTL turned out to have been removed, those messages would be delivered after newer ones.
func (c *settingsCheck) withholds(s *queue.Settings) bool {
	return c.pending() && s.MessageTTL.Set && time.Now().Before(c.deadline)
}
