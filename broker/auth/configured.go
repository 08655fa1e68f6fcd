package auth

import (
	"context"
	"net"
)

// LoginConfigured returns the identity of a user that the operator has named in the node's configuration, so no password is checked. The
// backends treat it like a certificate login. A loopback-only user is still refused if peer is remote. The name must never come from a
// client.
func (c *Checker) LoginConfigured(ctx context.Context, user string, peer net.Addr) (*Identity, error) {
	return c.identify(ctx, Credentials{User: user, Proven: true, Peer: peer})
}
