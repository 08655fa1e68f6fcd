package management

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"
)

// A node that was frozen or cut off has an old copy of users and definitions, and may reach the others again a moment
// before it has heard what is new. Who was an administrator then must not make another one in that moment.

// changesDefinitions tells the routes that need a majority of the cluster. All that change something are taken to, but
// those about how a node runs, about clients and about messages: an operator needs them most when there is none.
func changesDefinitions(method, pattern string) bool {
	begins := func(s string) bool { return strings.HasPrefix(pattern, s) }
	ends := func(s string) bool { return strings.HasSuffix(pattern, s) }
	return method != get &&
		!slices.ContainsFunc([]string{
			"/api/warren/nodes/{node}/", "/api/warren/queues/", "/api/warren/exchanges/", "/api/warren/authenticate",
			"/api/connections/", "/api/reset", "/api/auth/", "/api/login",
		}, begins) &&
		!slices.ContainsFunc([]string{"/publish", "/get", "/contents", "/actions", "/leader", "/start/{node}"}, ends)
}

// exportPaths have all definitions at once.
var exportPaths = []string{"/api/definitions", "/api/definitions/{vhost}", "/api/all-configuration"}

// catchUpTime is how long a node may take to catch up. Then it counts as without a majority.
const catchUpTime = 4 * time.Second

// caughtUp lets a caller who was allowed through to h when this node has caught up, where the route calls for that, and if
// he is still allowed then. Without a majority a change is refused, and an export has what this node knows.
func (s *Server) caughtUp(method, pattern string, need accessLevel, h handler) handler {
	exports := method == get && slices.Contains(exportPaths, pattern)
	if !exports && !changesDefinitions(method, pattern) {
		return h
	}
	return func(w http.ResponseWriter, r *http.Request, p params) {
		c := callerOf(r.Context())
		if c.watching || (c.operator && !exports) { // a stream looks again anyway; an operator's rights do not change
			h(w, r, p)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), catchUpTime)
		defer cancel()
		if err := s.cfg.Definitions.Current(ctx); err != nil {
			if !exports || r.Context().Err() != nil {
				failed(w, err)
				return
			}
			s.logger.Warn("exporting definitions that may be stale: this node could not catch up with the cluster", "error", err)
		}
		if c = s.stillAllowed(w, r, need, p); c != nil {
			h(w, r.WithContext(withCaller(r.Context(), c)), p)
		}
	}
}

// stillAllowed judges the caller of a request once more, which is no other attempt. Where it refuses it answers, and returns nil.
func (s *Server) stillAllowed(w http.ResponseWriter, r *http.Request, need accessLevel, p params) *Caller {
	c := callerOf(r.Context())
	if c.operator {
		return c
	}
	if c = s.authenticate(w, r); c == nil {
		return nil
	}
	if refusal := s.grants(c, need, r.Method, p); refusal != "" {
		s.refuse(w, c, refusal)
		return nil
	}
	return c
}
