package core

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
)

// AwaitStorage waits while a resource alarm blocks the queues. It is for a message that a front end stores without routing it.
func (s *Session) AwaitStorage(ctx context.Context, to ...queue.ID) error {
	return s.awaitAlarms(ctx, to, false)
}

// awaitAlarms delays a publish while an alarm blocks any of its queues. It returns early if the connection ends. During the wait, the
// socket is not read and missed heartbeats are ignored, but deliveries continue.
func (s *Session) awaitAlarms(ctx context.Context, to []queue.ID, fail bool) error {
	if s.c.cfg.Alarms == nil || len(to) == 0 {
		return nil
	}
	reason, changed, blocked := s.c.cfg.Alarms.Blocked(to)
	if !blocked {
		return nil
	}
	if fail {
		return errorf(ResourceError, "publishing is blocked by a resource alarm: %s", reason)
	}
	if err := s.c.block(ctx, to, reason, changed); err != nil || !s.stopped.Load() {
		return err
	}
	return ErrSessionStopped
}

// block waits until no resource alarm blocks the queues. It is a separate function because storing &reason allocates on entry. Inside
// awaitAlarms, even publishes that are not blocked would pay for that allocation.
func (c *Client) block(ctx context.Context, to []queue.ID, reason string, changed <-chan struct{}) error {
	c.flushSettlements() // pending acknowledgements may free enough space to end the alarm
	c.Logger().Info("publisher blocked", "user", c.Info.User, "reason", reason)
	c.flow.alarm.Store(&reason)
	defer c.flow.alarm.Store(nil)
	c.cfg.Stats.Blocked.Add(1)
	defer c.cfg.Stats.Blocked.Add(-1)
	c.conn.Blocked(reason)
	for blocked := true; blocked; {
		select {
		case <-changed:
			_, changed, blocked = c.cfg.Alarms.Blocked(to)
		case <-c.wake:
			if c.TakeWake() {
				c.Attend(ctx)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	c.conn.Blocked("")
	return nil
}
