package api

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
)

const realm = `Basic realm="RabbitMQ Management"`

// Authenticate finds out who sends a request; where it cannot, it answers it.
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
	case err != nil && !s.MetadataLoaded(): // a new cluster's first user, perhaps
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

// RefuseLogin logs why a login is refused, and makes the client wait for its answer.
func (s *Gate) RefuseLogin(w http.ResponseWriter, r *http.Request, err error) {
	s.denied("from", r.RemoteAddr, "error", err)
	if s.Penalty != nil {
		s.Penalty(w, r)
	}
}

// Identify logs in with the credentials of a request; nobody counts that.
func (s *Gate) Identify(r *http.Request) (*Caller, error) {
	user, password, _ := credentials(r)
	id, err := s.LoginPassword(r.Context(), user, password, peer(r))
	if err != nil {
		return nil, err
	}
	return &Caller{From: r.RemoteAddr, Identity: id, Tags: id.Tags()}, nil
}

// CountAttempt counts every request as RabbitMQ does: one that its caller has no right to has
// failed. Those without credentials attempt nothing.
func (s *Gate) CountAttempt(r *http.Request, ok bool) {
	if user, _, given := credentials(r); given {
		s.Counters.Count(httpProtocol, peer(r), user, ok)
	}
}

// credentials are those of the Authorization header: a user and its password, or a
// token, which says itself whose it is.
func credentials(r *http.Request) (user, password string, given bool) {
	if user, password, given = r.BasicAuth(); given {
		return user, password, true
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return "", token, strings.EqualFold(scheme, "Bearer")
}

// denied logs why a request was refused.
func (s *Gate) denied(args ...any) { s.refusals.Log(s.Logger, "HTTP access denied", args...) }

// peer is where a request came from; nil when that is no address of a network.
func peer(r *http.Request) net.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return nil
	}
	return net.TCPAddrFromAddrPort(at)
}

const BasicAuthDisabled = "HTTP access denied: basic auth disabled"

// httpProtocol is how attempts to log in at the HTTP API are called.
const httpProtocol = "http"
