package management

import (
	"net/http"
	"slices"
	"strings"
)

// A node that was frozen or cut off has an old copy of users and definitions, and may reach the others again a moment
// before it has heard what is new. Who was an administrator then must not make another one in that moment.

// changesDefinitions tells the routes that need a majority of the cluster. All that change something are taken to, but
// those about nodes, clients and messages: an operator needs them most when there is none.
func changesDefinitions(method, pattern string) bool {
	begins := func(s string) bool { return strings.HasPrefix(pattern, s) }
	ends := func(s string) bool { return strings.HasSuffix(pattern, s) }
	return method != get &&
		!slices.ContainsFunc([]string{"/api/warren/", "/api/connections/", "/api/reset", "/api/auth/", "/api/login", "/api/rebalance/"}, begins) &&
		!slices.ContainsFunc([]string{"/publish", "/get", "/contents", "/actions", "/leader", "/start/{node}"}, ends)
}

// exportPaths have all definitions at once.
var exportPaths = []string{"/api/definitions", "/api/definitions/{vhost}", "/api/all-configuration"}

// caughtUp is allowed, after this node has caught up where the route calls for it. Without a majority a change is
// refused, and an export has what this node knows.
func (s *Server) caughtUp(method, pattern string, need right, h handler) handler {
	allowed := s.allowed(need, h)
	exports := method == get && slices.Contains(exportPaths, pattern)
	if !exports && !changesDefinitions(method, pattern) {
		return allowed
	}
	return func(w http.ResponseWriter, r *http.Request, p params) {
		var behind error
		if _, _, login := credentials(r); login || exports && callerOf(r.Context()).operator {
			behind = s.cfg.Definitions.Current(r.Context())
		}
		if behind == nil {
			allowed(w, r, p)
			return
		}
		s.allowed(need, func(w http.ResponseWriter, r *http.Request, p params) {
			if !exports {
				failed(w, behind)
				return
			}
			s.logger.Warn("definitions are exported that may not be current", "error", behind)
			h(w, r, p)
		})(w, r, p)
	}
}
