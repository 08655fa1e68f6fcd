package api

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/internal/refusal"
)

const realm = `Basic realm="RabbitMQ Management"`

// Authenticate returns a request's caller. It fails unless one of the caller's user tags grants API access. It may set response headers.
func (s *Gate) Authenticate(w http.ResponseWriter, r *http.Request) (*Caller, error) {
	if _, _, given := credentials(r); !given {
		w.Header().Set("WWW-Authenticate", realm)
		return nil, &Error{Status: http.StatusUnauthorized}
	}
	c, err := s.Identify(r)
	switch {
	case errors.Is(err, auth.ErrLoopbackOnly):
		s.RefuseLogin(w, r, err)
		return nil, NotAuthorized("User can only log in via localhost")
	case err != nil && !s.MetadataLoaded(): // this node has not loaded all users yet, so the login may be valid; ask the client to retry
		return nil, Unavailable(errors.New("this node is starting and has not loaded all users yet; try again shortly"))
	case err != nil:
		s.RefuseLogin(w, r, err)
		w.Header().Set("WWW-Authenticate", realm)
		return nil, NewError(http.StatusUnauthorized, "not_authorized", "Login failed")
	case !c.CanManage():
		return nil, Refuse(c, "Not management user")
	}
	return c, nil
}

// RefuseLogin logs a failed login and delays the response.
func (s *Gate) RefuseLogin(w http.ResponseWriter, r *http.Request, err error) {
	s.denied("from", r.RemoteAddr, "error", err)
	if s.Refused != nil {
		user, _, _ := credentials(r)
		client := refusal.Client{Connection: r.RemoteAddr, Name: "HTTP API", Host: refusal.HostOf(peer(r))}
		s.Refused.Add(refusal.Key{Kind: refusal.Request, Reason: refusal.LoginFailed, User: user}, 1, "", client)
	}
	if s.Penalty != nil {
		s.Penalty(w, r)
	}
}

// Identify verifies the credentials of a request without counting a login attempt.
func (s *Gate) Identify(r *http.Request) (*Caller, error) {
	user, password, _ := credentials(r)
	id, err := s.LoginPassword(r.Context(), user, password, peer(r))
	if err != nil {
		return nil, err
	}
	return &Caller{From: r.RemoteAddr, Identity: id, Tags: id.Tags()}, nil
}

// CountAttempt records a login attempt if the request has credentials. As in RabbitMQ, valid credentials with insufficient permissions
// count as a failed login.
func (s *Gate) CountAttempt(r *http.Request, ok bool) {
	if user, _, given := credentials(r); given {
		s.Counters.Count(httpProtocol, peer(r), user, ok)
	}
}

// credentials parses the Authorization header. A bearer token is returned as the password, with an empty user name.
func credentials(r *http.Request) (user, password string, given bool) {
	if user, password, given = r.BasicAuth(); given {
		return user, password, true
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return "", token, strings.EqualFold(scheme, "Bearer")
}

// denied logs why a request was refused.
func (s *Gate) denied(args ...any) { s.refusals.Log(s.Logger, "HTTP access denied", args...) }

// peer returns the client's address, or nil if it is not an IP address.
func peer(r *http.Request) net.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return nil
	}
	return net.TCPAddrFromAddrPort(at)
}

// BasicAuthDisabled is the reason for refusing a password when only tokens are accepted.
const BasicAuthDisabled = "HTTP access denied: basic auth disabled"

// httpProtocol is the protocol name in the counters of login attempts.
const httpProtocol = "http"
