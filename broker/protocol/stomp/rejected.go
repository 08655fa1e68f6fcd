package stomp

import (
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
)

// rejectf returns the error for a frame that has had no effect, and after which RabbitMQ keeps the connection open.
// STOMP requires a close after every ERROR, but clients that share a connection, such as Spring's broker relay, rely on RabbitMQ's behavior.
func rejectf(message, format string, args ...any) *protocolError {
	e := errorf(message, format, args...)
	e.recoverable = true
	return e
}

// reject sends the ERROR for a frame that failed with an error from rejectf, and returns nil. It returns any other error, which closes
// the connection. So does a failed frame that may belong to an open transaction, because a COMMIT would apply the transaction without it.
func (c *conn) reject(f *frame.Frame, err error) error {
	if e, ok := errors.AsType[*protocolError](err); !ok || !e.recoverable {
		return err
	}
	if _, ok := f.Header("transaction"); ok && len(c.transactions) > 0 {
		return err
	}
	if _, ok := f.Header("receipt"); !ok && slices.Contains([]string{"SEND", "ACK", "NACK"}, string(f.Command)) {
		c.rejectedWithoutReceipt = true
	}
	c.countRefusal(f, err)
	c.server.rejectedFrames.Log(c.client.Logger(), "STOMP frame rejected with ERROR", "user", c.client.Info.User, "error", err)
	c.receipts.addError(responseTo(f, err).append(nil, c.version))
	return nil
}
