package auth

import (
	"context"
	"net"
)

// LoginConfigured logs in a user without checking a password. The user name must come from the node's configuration, never from a client.
// The backends treat the login like a certificate login. A loopback-only user is still refused if peer is remote.
func (c *Checker) LoginConfigured(ctx context.Context, user string, peer net.Addr) (*Identity, error) {
	return c.identify(ctx, Credentials{User: user, Proven: true, Peer: peer})
}
