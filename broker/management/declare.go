package management

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

// permits checks one permission for a route that is not an operation of the core. If the check fails, it responds.
func (s *Server) permits(w http.ResponseWriter, r *http.Request, a auth.Access, on auth.Resource) bool {
	return s.passes(w, r, on.VHost, func(id *auth.Identity) error { return id.CheckAccess(a, on) })
}

// passes is permits with any check in a virtual host.
func (s *Server) passes(w http.ResponseWriter, r *http.Request, vhost string, check func(*auth.Identity) error) bool {
	c := callerOf(r.Context())
	if c.operator {
		return true
	}
	err := c.id.VHostAccess(vhost)
	if err == nil {
		err = check(c.id)
	}
	if err != nil {
		s.denied("user", c.name(), "from", c.From, "error", err)
		reply(w, http.StatusUnauthorized, problem{"not_authorised", "Access refused."})
	}
	return err == nil
}

// perform runs an operation of the core as the caller, and responds with its error or with success.
func (s *Server) perform(w http.ResponseWriter, r *http.Request, vhost string, operation func(*core.Session) (created bool, err error)) {
	c := callerOf(r.Context())
	request := core.Request{
		Identity: c.id, VHost: vhost, Administrator: c.administers(), Queues: s.cfg.Queues,
		Changed: func(change topology.Change) { s.auditChange(r, change) },
	}
	if c.operator {
		request.Identity = auth.Trusted(c.user(), s.hasVHost)
	}
	cfg := s.cfg.Core
	cfg.Definitions, cfg.ReviseQueues, cfg.CallTimeout, cfg.Logger = s.cfg.Definitions, s.cfg.ReviseQueues, s.cfg.Timeout, s.logger
	created := false
	session, err := request.Session(cfg)
	if err == nil {
		created, err = operation(session)
	}
	_, denied := errors.AsType[*auth.Error](err)
	if denied {
		s.denied("user", c.name(), "from", c.From, "error", err)
	}
	switch refusal, _ := errors.AsType[*core.Error](err); {
	case err == nil:
		done(w, created)
	case denied, refusal != nil && refusal.Kind == core.AccessRefused:
		reply(w, http.StatusUnauthorized, problem{"not_authorised", "Access refused."})
	case refusal != nil && refusal.Kind == core.NotImplemented:
		badRequest(w, "NOT_IMPLEMENTED - "+refusal.Text)
	default:
		failed(w, core.WithoutResource(err))
	}
}

func (s *Server) putQueue(w http.ResponseWriter, r *http.Request, p params) {
	f, ok := s.bodyIn(w, r, p)
	if !ok {
		return
	}
	q, reason := spec.Queue(p["vhost"], p["queue"], f)
	if reason != "" {
		badRequest(w, reason)
		return
	}
	s.perform(w, r, q.VHost, func(session *core.Session) (bool, error) {
		info, err := session.DeclareQueue(r.Context(), core.QueueSpec{Name: q.Name, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: q.Arguments})
		return info.Created, err
	})
}

// bodyIn is the body of a request for something in a vhost, which must exist.
func (s *Server) bodyIn(w http.ResponseWriter, r *http.Request, p params, keys ...string) (spec.Object, bool) {
	if !s.hasVHost(p["vhost"]) {
		notFound(w, "vhost_not_found")
		return nil, false
	}
	return body(w, r, keys...)
}

func (s *Server) putExchange(w http.ResponseWriter, r *http.Request, p params) {
	f, ok := s.bodyIn(w, r, p)
	if !ok {
		return
	}
	x, reason := spec.Exchange(p["vhost"], p["exchange"], f)
	if reason != "" {
		badRequest(w, reason)
		return
	}
	s.perform(w, r, x.VHost, func(session *core.Session) (bool, error) { return session.DeclareExchange(r.Context(), x) })
}

func (s *Server) deleteExchange(w http.ResponseWriter, r *http.Request, p params) {
	name, known := spec.ExchangeName(p["exchange"]), false
	s.cfg.Definitions.View(func(t *topology.Topology) { known = t.Exchange(p["vhost"], name) != nil })
	if !known {
		missing(w)
		return
	}
	s.perform(w, r, p["vhost"], func(session *core.Session) (bool, error) {
		return false, session.DeleteExchange(r.Context(), name, r.URL.Query().Get("if-unused") == "true")
	})
}

// escaped writes a segment so that it means itself wherever it is read.
func escaped(segment string) string {
	return strings.ReplaceAll(url.PathEscape(segment), "+", "%2B")
}
