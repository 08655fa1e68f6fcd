package auth

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"unicode/utf8"
)

// Attempt is a client's login request.
type Attempt struct {
	Protocol  string // protocol under which Config.Attempts counts this login; if "", the login is not counted
	Mechanism string
	Response  []byte
	Peer      net.Addr             // the client's real address, even behind a proxy
	TLS       *tls.ConnectionState // nil without TLS

	// WithoutSASL is set for protocols that do not negotiate a SASL mechanism. Mechanism then need not be one that the broker offers, and
	// PLAIN takes the credentials from User and Password instead of Response.
	WithoutSASL    bool
	User, Password string
	// Alternative is a second reading of User and Password, for a protocol in which their encoding is ambiguous. It is tried if the first
	// reading is refused, and both count as one attempt. Only its User and Password are used.
	Alternative *Credentials
	// ClientID and VHost are set only for MQTT clients. See Credentials.
	ClientID, VHost string
}

// Login authenticates a client. A rejected login returns an *Error of kind ErrRefused.
func (c *Checker) Login(ctx context.Context, a Attempt) (id *Identity, err error) {
	claim, err := c.claim(a)
	if err == nil {
		claim.Peer, claim.ClientID, claim.VHost = a.Peer, a.ClientID, a.VHost
		id, err = c.identify(ctx, claim)
		if err != nil && a.Alternative != nil && !errors.Is(err, ErrLoopbackOnly) {
			claim.User, claim.Password = a.Alternative.User, a.Alternative.Password
			id, err = c.identify(ctx, claim)
		}
		if err != nil {
			err = refusedLogin(a.Mechanism, err)
		}
	}
	if refusal, ok := errors.AsType[*Error](err); ok {
		refusal.User = claim.User
	}
	if a.Protocol != "" && c.cfg.Attempts != nil && !errors.Is(err, ErrUnknownMechanism) {
		c.cfg.Attempts.Count(a.Protocol, a.Peer, claim.User, err == nil)
	}
	return id, err
}

// refusedLogin returns a login error that hides the reason from the client.
func refusedLogin(mechanism string, reason error) error {
	kind := ErrRefused
	if errors.Is(reason, ErrLoopbackOnly) {
		kind = ErrLoopbackOnly
	}
	return &Error{Kind: kind, Reason: reason.Error(), Text: fmt.Sprintf(
		"Login was refused using authentication mechanism %s. For details see the broker logfile.", mechanism)}
}

type vhostKey struct{}

// WithVHost returns a context under which LoginPassword sets Credentials.VHost. A user's tags can depend on it.
func WithVHost(ctx context.Context, vhost string) context.Context {
	return context.WithValue(ctx, vhostKey{}, vhost)
}

// LoginPassword logs in a client of a protocol without SASL. Unlike Login, it ignores Config.Mechanisms and does not count the attempt.
func (c *Checker) LoginPassword(ctx context.Context, user, password string, peer net.Addr) (*Identity, error) {
	vhost, _ := ctx.Value(vhostKey{}).(string)
	id, err := c.identify(ctx, Credentials{User: user, Password: password, Peer: peer, VHost: vhost})
	if err != nil {
		return nil, refusedLogin(Plain, err)
	}
	return id, nil
}

// identify tries the backends in order until a backend accepts the client.
func (c *Checker) identify(ctx context.Context, claim Credentials) (*Identity, error) {
	if claim.Password == "" && !claim.Proven {
		return nil, fmt.Errorf("user '%s' attempted to log in with a blank password", claim.User)
	}
	var refusals []string
	for i := range c.cfg.Backends {
		account, grants, err := c.cfg.Backends[i].login(ctx, claim)
		if err != nil {
			refusals = append(refusals, err.Error())
			continue
		}
		if !utf8.ValidString(account.User) { // the name appears in listings and in requests to other nodes, which require valid UTF-8
			return nil, fmt.Errorf("user name %q is not valid UTF-8", account.User)
		}
		if slices.Contains(c.cfg.LoopbackUsers, account.User) && !isLoopback(claim.Peer) {
			return nil, &Error{Kind: ErrLoopbackOnly, Text: fmt.Sprintf("user '%s' can only connect via localhost", account.User)}
		}
		return &Identity{Name: account.User, vhost: c.cfg.VHost, known: account.Rights, grants: grants}, nil
	}
	return nil, errors.New(strings.Join(refusals, "; "))
}

// isLoopback reports whether peer is a loopback address or a Unix socket.
func isLoopback(peer net.Addr) bool {
	switch a := peer.(type) {
	case *net.TCPAddr:
		return a.IP.IsLoopback()
	case *net.UnixAddr:
		return true
	}
	return false
}

// LoginConfigured logs in a user without checking a password. The user name must come from the node's configuration, never from a client.
// The backends treat the login like a certificate login. A loopback-only user is still refused if peer is remote.
func (c *Checker) LoginConfigured(ctx context.Context, user string, peer net.Addr) (*Identity, error) {
	return c.identify(ctx, Credentials{User: user, Proven: true, Peer: peer})
}
