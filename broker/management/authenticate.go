package management

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
)

// Authenticator says who users are. It is broker/auth's.
type Authenticator interface {
	LoginPassword(ctx context.Context, user, password string, peer net.Addr) (*auth.Identity, error)
}

const realm = `Basic realm="RabbitMQ Management"`

// Operator answers as ServeHTTP does, to whoever may open the control socket: it may do
// everything, and need not say who it is.
func (s *Server) Operator() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.ServeHTTP(w, r.WithContext(withCaller(r.Context(), &Caller{From: "control socket", operator: true})))
	})
}

// allowed lets a request through to h when its caller has the right and its names are valid.
func (s *Server) allowed(need accessLevel, h handler) handler {
	if need <= loggingIn {
		return func(w http.ResponseWriter, r *http.Request, p params) {
			if reason := s.checkNames(r, &Caller{}, p); reason != "" {
				badRequest(w, reason)
				return
			}
			h(w, r, p)
		}
	}
	return func(w http.ResponseWriter, r *http.Request, p params) {
		c := callerOf(r.Context())
		login := !c.operator && !c.watching
		if login {
			if c = s.authenticate(w, r); c == nil {
				s.countAttempt(r, false)
				return
			}
			r = r.WithContext(withCaller(r.Context(), c))
		}
		invalid := s.checkNames(r, c, p) // first, because it may resolve the names that rights depend on
		refusal := s.grants(c, need, r.Method, p)
		if login {
			s.countAttempt(r, refusal == "")
		}
		if refusal != "" {
			s.refuse(w, c, refusal)
			return
		}
		if invalid != "" {
			badRequest(w, invalid)
			return
		}
		h(w, r, p)
	}
}

// authenticate finds out who sends a request; where it cannot, it answers it.
func (s *Server) authenticate(w http.ResponseWriter, r *http.Request) *Caller {
	if _, _, given := credentials(r); !given {
		w.Header().Set("WWW-Authenticate", realm)
		w.WriteHeader(http.StatusUnauthorized)
		return nil
	}
	c, err := s.identify(r)
	switch {
	case errors.Is(err, auth.ErrLoopbackOnly):
		s.refuseLogin(w, r, err)
		reply(w, http.StatusUnauthorized, problem{"not_authorised", "User can only log in via localhost"})
	case err != nil && !s.cfg.Health().MetadataReady: // a new cluster's first user, perhaps
		reply(w, http.StatusServiceUnavailable, problem{"service_unavailable", "this node is starting and has not loaded all users yet; try again shortly"})
	case err != nil:
		s.refuseLogin(w, r, err)
		w.Header().Set("WWW-Authenticate", realm)
		reply(w, http.StatusUnauthorized, problem{"not_authorized", "Login failed"})
	case !c.manages():
		s.refuse(w, c, "Not management user")
	default:
		return c
	}
	return nil
}

// refuseLogin logs why a login is refused, and makes the client wait for its answer.
func (s *Server) refuseLogin(w http.ResponseWriter, r *http.Request, err error) {
	s.denied("from", r.RemoteAddr, "error", err)
	if s.cfg.Penalty != nil {
		s.cfg.Penalty(w, r)
	}
}

// identify logs in with the credentials of a request; nobody counts that.
func (s *Server) identify(r *http.Request) (*Caller, error) {
	user, password, _ := credentials(r)
	id, err := s.cfg.Authenticator.LoginPassword(r.Context(), user, password, peer(r))
	if err != nil {
		return nil, err
	}
	return &Caller{From: r.RemoteAddr, id: id, tags: id.Tags()}, nil
}

// countAttempt counts every request as RabbitMQ does: one that its caller has no right to has
// failed. Those without credentials attempt nothing.
func (s *Server) countAttempt(r *http.Request, ok bool) {
	if user, _, given := credentials(r); given {
		s.cfg.Attempts.Count(httpProtocol, peer(r), user, ok)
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
func (s *Server) denied(args ...any) { s.refusals.Log(s.logger, "HTTP access denied", args...) }

func (s *Server) refuse(w http.ResponseWriter, c *Caller, reason string) {
	if !c.watching {
		s.denied("user", c.name(), "from", c.From, "reason", reason)
	}
	reply(w, http.StatusUnauthorized, problem{"not_authorised", reason})
}

// peer is where a request came from; nil when that is no address of a network.
func peer(r *http.Request) net.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return nil
	}
	return net.TCPAddrFromAddrPort(at)
}
