package management

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

// permits says whether the caller may do over AMQP what it asks for here; if not, it
// answers the request.
func (s *Server) permits(w http.ResponseWriter, r *http.Request, a auth.Access, on auth.Resource) bool {
	return s.passes(w, r, on.VHost, func(id *auth.Identity) error { return id.CheckAccess(a, on) })
}

// passes is permits with any check of AMQP's in a vhost.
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
	to, passesOn := q.Arguments["x-dead-letter-exchange"].(string)
	q.User = callerOf(r.Context()).user()
	var c topology.Command = topology.DeclareQueue{Queue: q}
	if s.cfg.ReviseQueues {
		s.cfg.Definitions.View(func(t *topology.Topology) {
			known := t.Queue(q.VHost, q.Name)
			if known == nil {
				return
			}
			t.Complete(&q) // its type may be the virtual host's
			c = topology.ReviseQueue{Queue: q}
			if now, err := topology.Revise(known, &q); err == nil { // its dead letters may go where the request says nothing of
				to, passesOn = now.Arguments["x-dead-letter-exchange"].(string)
			}
		})
	}
	s.declare(w, r, c, auth.Resource{VHost: q.VHost, Name: q.Name}, to, passesOn)
}

// declare makes own, if the caller may: also have it pass messages on to an exchange, where it does.
func (s *Server) declare(w http.ResponseWriter, r *http.Request, c topology.Command, own auth.Resource, to string, passesOn bool) {
	if !s.permits(w, r, auth.Configure, own) {
		return
	}
	if passesOn && !(s.permits(w, r, auth.Read, own) && s.permits(w, r, auth.Write, auth.Resource{VHost: own.VHost, Name: to, Exchange: true})) {
		return
	}
	if result, ok := s.change(w, r, c); ok {
		done(w, result.Created)
	}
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
	if x.Name == topology.LogExchange { // nodes alone make it
		known := false
		s.cfg.Definitions.View(func(t *topology.Topology) { known = t.Exchange(x.VHost, x.Name) != nil })
		if !known {
			failed(w, topology.CheckNewExchange(&x))
			return
		}
	}
	to, passesOn := x.AlternateExchange()
	s.declare(w, r, topology.DeclareExchange{Exchange: x}, auth.Resource{VHost: x.VHost, Name: x.Name, Exchange: true}, to, passesOn)
}

func (s *Server) deleteExchange(w http.ResponseWriter, r *http.Request, p params) {
	name, known := spec.ExchangeName(p["exchange"]), false
	s.cfg.Definitions.View(func(t *topology.Topology) { known = t.Exchange(p["vhost"], name) != nil })
	if !known {
		missing(w)
		return
	}
	if !s.permits(w, r, auth.Configure, auth.Resource{VHost: p["vhost"], Name: name, Exchange: true}) {
		return
	}
	if _, ok := s.change(w, r, topology.DeleteExchange{VHost: p["vhost"], Name: name, IfUnused: r.URL.Query().Get("if-unused") == "true"}); ok {
		done(w, false)
	}
}

// escaped writes a segment so that it means itself wherever it is read.
func escaped(segment string) string {
	return strings.ReplaceAll(url.PathEscape(segment), "+", "%2B")
}
