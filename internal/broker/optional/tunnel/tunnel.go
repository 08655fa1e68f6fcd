// Package tunnel has the optional part of a management.Dialer.
package tunnel

import (
	"context"
	"net"

	"github.com/warrenmq/warren/broker/auth"
)

// Attacher passes a connection to the AMQP front end, which treats it as logged in.
type Attacher interface {
	// CheckAccepting returns an error unless the node accepts new clients.
	CheckAccepting() error
	// Attach takes ownership of socket if it succeeds.
	Attach(ctx context.Context, socket net.Conn, from string, id *auth.Identity) error
}
