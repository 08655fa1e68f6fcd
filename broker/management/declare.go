package management

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/policy"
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

// flag is a member that is a boolean, or a string of one; false when it is missing.
func (f fields) flag(key string) (is bool, reason string) {
	switch f[key] {
	case true, "true":
		return true, ""
	case false, "false", nil:
		return false, ""
	}
	return false, "{not_boolean," + policy.Term(f[key]) + "}"
}

// flags reads several into where they belong.
func (f fields) flags(to map[string]*bool) (reason string) {
	for key, at := range to {
		is, wrong := f.flag(key)
		if wrong != "" {
			return wrong
		}
		*at = is
	}
	return ""
}

// arguments are those of a declaration. An empty list stands for none, as older
// clients say it.
func (f fields) arguments() (topology.Arguments, string) {
	switch v := f["arguments"].(type) {
	case nil:
		return nil, ""
	case []any:
		if len(v) == 0 {
			return nil, ""
		}
	case map[string]any:
		if hasNull(v) {
			return nil, "null_not_allowed"
		}
		return v, ""
	}
	return nil, "arguments should be an object, actually was " + policy.Term(f["arguments"])
}

func hasNull(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case []any:
		for _, e := range v {
			if hasNull(e) {
				return true
			}
		}
	case map[string]any:
		for _, e := range v {
			if hasNull(e) {
				return true
			}
		}
	}
	return false
}

func readQueue(vhost, name string, f fields) (q topology.Queue, reason string) {
	q = topology.Queue{VHost: vhost, Name: name}
	if reason = f.flags(map[string]*bool{"durable": &q.Durable, "auto_delete": &q.AutoDelete}); reason == "" {
		q.Arguments, reason = f.arguments()
	}
	return q, reason
}

func readExchange(vhost, name string, f fields) (x topology.Exchange, reason string) {
	x = topology.Exchange{VHost: vhost, Name: exchangeNamed(name), Type: topology.Direct}
	if kind, given := f["type"]; given {
		var ok bool
		if x.Type, ok = kind.(string); !ok {
			return x, f.notString("type")
		}
	}
	if reason = f.flags(map[string]*bool{"durable": &x.Durable, "auto_delete": &x.AutoDelete, "internal": &x.Internal}); reason == "" {
		x.Arguments, reason = f.arguments()
	}
	return x, reason
}

// exchangeNamed knows the name that stands for the default exchange, which has none.
func exchangeNamed(name string) string {
	if name == "amq.default" {
		return ""
	}
	return name
}

func (s *Server) putQueue(w http.ResponseWriter, r *http.Request, p params) {
	f, ok := s.bodyIn(w, r, p)
	if !ok {
		return
	}
	q, reason := readQueue(p["vhost"], p["queue"], f)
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
func (s *Server) bodyIn(w http.ResponseWriter, r *http.Request, p params, keys ...string) (fields, bool) {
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
	x, reason := readExchange(p["vhost"], p["exchange"], f)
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
	name, known := exchangeNamed(p["exchange"]), false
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
