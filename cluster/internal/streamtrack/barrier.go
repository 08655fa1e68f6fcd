package streamtrack

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
)

// confirm commits an empty entry, which shows that no later leader had confirmed a message before the call. The Raft lease does not show
// that, because the winner of a forced election confirms messages before the old lease ends. Stored offsets need only the lease, because a
// new leader stores none until it has its own.
func (l *leadership) confirm(ctx context.Context) error {
	done := make(chan error, 1)
	l.log.Propose(queue.EncodeCommands(), func(_ []queue.Result, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
