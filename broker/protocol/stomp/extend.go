package stomp

import (
	"errors"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
)

// extend handles a SEND to core.ExtendTimeout, whose body is the ID that an ACK would use. It takes effect at once, even in a transaction.
func (c *conn) extend(f *frame.Frame) error {
	a, err := c.findDelivery(f.Body)
	if errors.Is(err, errMessageID) {
		return errorf("Invalid body", "The body of a SEND to %s must be the 'message-id' of an unacknowledged message.\n", core.ExtendTimeout)
	}
	if err != nil {
		return err
	}
	if err := a.s.consumer.Extend(); err != nil {
		return err
	}
	c.sendReceipt(f)
	return nil
}
