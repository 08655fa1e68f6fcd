package inprocess

import (
	"context"
	"net"

	"github.com/warrenmq/warren/broker/auth"
)

// InternalUser is the user name for a connection whose URI has no user. RabbitMQ uses this name for its own actions.
const InternalUser = "rmq-internal"

// Authenticator is a core.Authenticator for in-process connections. It passes all other connections to the Checker.
type Authenticator struct{ Checker *auth.Checker }

// Offer always offers PLAIN to an in-process connection, even if PLAIN is disabled for network clients.
func (a Authenticator) Offer(attempt auth.Attempt) []string {
	switch attempt.Peer.(type) {
	case *peer, *attachedPeer:
		return []string{auth.Plain}
	}
	return a.Checker.Offer(attempt)
}

// Login gives an in-process connection the identity named in its URI. As in RabbitMQ, a URI that has a user but no password logs in without
// a password check. This is no privilege escalation, because a URI without any user already has full permissions in the vhost.
func (a Authenticator) Login(ctx context.Context, attempt auth.Attempt) (*auth.Identity, error) {
	if attached, ok := attempt.Peer.(*attachedPeer); ok {
		return attached.identity, nil
	}
	p, ok := attempt.Peer.(*peer)
	switch {
	case !ok:
		return a.Checker.Login(ctx, attempt)
	case p.User == "":
		return a.Checker.VHostIdentity(InternalUser, p.VHost, p.TrustUserID), nil
	case !p.HasPassword:
		return a.Checker.InternalIdentity(p.User, ""), nil
	}
	credentials, err := auth.ParsePlain(attempt.Response)
	if err != nil {
		return nil, err
	}
	attempt.WithoutSASL, attempt.User, attempt.Password = true, credentials.User, credentials.Password
	attempt.Peer = &net.UnixAddr{Net: "unix", Name: network} // a Unix address lets loopback-only users log in
	return a.Checker.Login(ctx, attempt)
}
