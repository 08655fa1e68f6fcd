package core

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/internal/optional"
)

// pauseGrace is how long a front end of a paused node has to tell its client the reason, before the socket is closed.
const pauseGrace = 3 * time.Second

// IsNodeFailure reports whether err disconnects a client because its node is paused or has lost its queues. The client should reconnect.
func IsNodeFailure(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.nodeFailure
}

func nodeFailure(text string) *Error { return &Error{Kind: Forced, Text: text, nodeFailure: true} }

// Pause disconnects all clients with the given reason, and returns their number. It refuses new clients until Unpause, and does not block.
// Internal clients are exempt, because they cannot move to another node, and each of their requests has a timeout.
func (b *Broker) Pause(reason string) int {
	b.paused.Store(&Error{Kind: Forced, Text: reason, closed: true})
	clients, why := b.named(""), nodeFailure(reason)
	for _, c := range clients {
		c.conn.Disconnect(why)
		if s, ok := c.conn.(optional.SocketCloser); ok {
			time.AfterFunc(pauseGrace, s.CloseSocket)
		}
	}
	return len(clients)
}

// Unpause admits clients again.
func (b *Broker) Unpause() { b.paused.Store(nil) }

// Paused reports whether Pause is in effect. A closing connection should then not wait for commits.
func (b *Broker) Paused() bool { return b.paused.Load() != nil }

// closedError returns the reason why the node or the cluster refuses the client, or nil.
func (c *Client) closedError() *Error {
	if paused := c.b.paused.Load(); paused != nil && !c.Info.Internal {
		return paused
	}
	return c.b.closedError()
}
