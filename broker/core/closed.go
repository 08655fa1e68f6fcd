package core

import (
	"errors"

	"github.com/warrenmq/warren/broker/auth"
)

// IsClosed reports whether err refuses or disconnects a client because of Config.Closed, or refuses it because of Broker.Pause. The
// client should try elsewhere, so a front end must not report the error as bad credentials or as a missing permission.
func IsClosed(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.closed
}

// closedError returns the error for the clients of a closed cluster, or nil if the cluster is open.
func (b *Broker) closedError() *Error {
	if b.cfg.Closed == nil {
		return nil
	}
	if reason := b.cfg.Closed(); reason != "" {
		return &Error{Kind: Forced, Text: reason, closed: true}
	}
	return nil
}

// DisconnectIfClosed disconnects all clients if Config.Closed gives a reason, and returns their number. Call it after the cluster has
// closed. It misses no client, because Client.Start checks again after it has registered the client.
func (b *Broker) DisconnectIfClosed() int {
	reason := b.closedError()
	if reason == nil {
		return 0
	}
	clients := b.named("")
	for _, c := range clients {
		c.Disconnect(reason)
	}
	return len(clients)
}

// skipLogin reports whether the cluster is closed. If so, the client gets an identity without permissions, and Open refuses it, even if the
// cluster opens in between. Libraries take any failure during the login for bad credentials, and a standby may not have the user yet.
func (c *Client) skipLogin() bool {
	if c.closed = c.closedError(); c.closed == nil {
		return false
	}
	c.SetIdentity(auth.Trusted("", func(string) bool { return false }))
	return true
}
