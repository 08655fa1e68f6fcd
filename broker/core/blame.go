package core

import (
	"errors"

	"github.com/warrenmq/warren/broker/leader"
)

// When a channel, link or connection ends, its unacknowledged messages are requeued. If the client disconnected or sent an invalid request,
// a poison message may be the cause, so the requeue counts toward the delivery limit (leader.Fail). If the broker refused a valid request
// or stopped the deliveries itself, the requeue does not count (leader.Interrupt).

// Blameless reports whether errors of this kind result from the broker's state rather than from an invalid request.
func (k Kind) Blameless() bool {
	switch k {
	case Forced, AccessRefused, NotFound, ResourceLocked, ResourceError, NotAllowed, Internal:
		return true
	}
	return false
}

// Blameless reports whether err is not the client's fault. Requeues caused by a blameless error do not count as failed deliveries. The
// error may come from this package or its dependencies.
func Blameless(err error) bool {
	e := Classify(err)
	return e.Kind.Blameless() || e.commitFailed || errors.Is(err, ErrAckTimeout) || errors.Is(err, leader.ErrFilterWithGroups)
}

// IsMover reports whether the client is a shovel, a federation link or a migration. Such a client only forwards messages, so a poison
// message cannot be why it disconnects. Its disconnect therefore never counts as a failed delivery.
func (c *Client) IsMover() bool { return c.mover }
