package api

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"
)

// After a process pause or a partition, a node's users and definitions are stale until it catches up, but the node can already submit
// changes. An administrator whose access was revoked in the meantime could still log in there and, for example, create a new administrator.
// To prevent that, the node runs a read barrier and checks the caller again before it makes a change.

// changesDefinitions reports whether a route needs a majority of the cluster. That is true for most mutating routes. Routes for nodes,
// clients and messages are exempt, because operators need them most when there is no majority.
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

// exportPaths are the routes that export definitions.
var exportPaths = []string{"/api/definitions", "/api/definitions/{vhost}", "/api/all-configuration"}

// CatchUpTime is the timeout of a read barrier. If it expires, the node assumes that no majority is reachable.
const CatchUpTime = 4 * time.Second

// readBarrier applies to endpoints that change or export definitions. It waits for this node to catch up, and then authorizes the caller
// again without counting another login attempt. If no majority is reachable, a change fails, but an export falls back to the local
// definitions.
func (s *Gate) readBarrier(e *Endpoint, w http.ResponseWriter, r *http.Request, p Params) (*http.Request, error) {
	c := CallerOf(r.Context())
	exports := e.Method == get && slices.Contains(exportPaths, e.Pattern)
	// Event streams skip the barrier, because a later poll corrects a stale result. Changes via the control socket skip it, because access
	// to that socket does not depend on stored users and so cannot have been revoked.
	if c.Watching || (!exports && (c.Operator || !changesDefinitions(e.Method, e.Pattern))) {
		return r, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), CatchUpTime)
	defer cancel()
	if err := s.Defs.Current(ctx); err != nil {
		if !exports || r.Context().Err() != nil {
			return nil, err
		}
		s.Logger.Warn("exporting definitions that may be stale: this node could not catch up with the cluster", "error", err)
	}
	if c.Operator {
		return r, nil
	}
	c, err := s.Authenticate(w, r)
	if err != nil {
		return nil, err
	}
	if refusal := e.refusal(s.Defs, c, r.Method, p); refusal != "" {
		return nil, Refuse(c, refusal)
	}
	return r.WithContext(WithCaller(r.Context(), c)), nil
}
