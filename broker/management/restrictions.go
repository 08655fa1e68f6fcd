package management

import "net/http"

// Restrictions are what the HTTP API refuses everybody who comes over a network. Whoever may open the control socket
// may do it all the same.
type Restrictions struct {
	OperatorPolicies bool // are neither shown one by one nor changed
	Replicas         bool // of queues are not placed
	Passwords        bool // count for nothing, only tokens do
}

const basicAuthDisabled = "HTTP access denied: basic auth disabled"

// operatorPolicies says why these are closed to all; "": they are not.
func (x *Restrictions) operatorPolicies() string {
	if !x.OperatorPolicies {
		return ""
	}
	return "Broker settings disallow editing of operator policies."
}

// replicas says why changes of them are closed to all; "": they are not.
func (x *Restrictions) replicas() string {
	if !x.Replicas {
		return ""
	}
	return "Broker settings disallow quorum queue replica operations."
}

// restricted lets a request through to h unless a restriction is in its way; closed says why one is in everybody's.
func (s *Server) restricted(closed string, need accessLevel, h handler) handler {
	if closed == "" && (need <= loggingIn || !s.cfg.Restrictions.Passwords) {
		return h
	}
	return func(w http.ResponseWriter, r *http.Request, p params) {
		c := callerOf(r.Context())
		_, _, password := r.BasicAuth()
		_, _, given := credentials(r)
		switch {
		case c.operator, c.watching:
		case closed != "":
			reply(w, http.StatusMethodNotAllowed, problem{"method_not_allowed", closed})
			return
		case password:
			s.refuse(w, &Caller{From: r.RemoteAddr}, basicAuthDisabled)
			return
		case !given:
			s.refuse(w, &Caller{From: r.RemoteAddr}, "HTTP access denied: no credentials")
			return
		}
		h(w, r, p)
	}
}

// Monitors lets those through to h who may monitor.
func (s *Server) Monitors(h http.Handler) http.Handler {
	only := s.allowed(monitor, func(w http.ResponseWriter, r *http.Request, _ params) { h.ServeHTTP(w, r) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { only(w, r, nil) })
}
