package api

import (
	"net/http"
	"slices"
	"strings"
	"time"
)

// After a process pause or a partition, a node can submit changes before its own copy of the users has caught up. An administrator whose
// access was revoked in the meantime could log in there and, for example, create a new administrator. To prevent that, the node runs a read
// barrier and checks the caller again before it makes a change.

// changesDefinitions reports whether a route must run a read barrier, which needs a majority of the cluster. Most mutating routes must.
// Routes for nodes, clients and messages are exempt, because operators need them most when there is no majority.
func changesDefinitions(method, pattern string) bool {
	begins := func(s string) bool { return strings.HasPrefix(pattern, s) }
	ends := func(s string) bool { return strings.HasSuffix(pattern, s) }
	if ends("/removal") { // removing a node is permanent, and needs a majority anyway
		return method != get
	}
	return method != get &&
		!slices.ContainsFunc([]string{
			"/api/warren/nodes/{node}/", "/api/warren/queues/", "/api/warren/exchanges/", "/api/warren/authenticate",
			"/api/connections/", "/api/stream/connections/", "/api/warren/streams/", "/api/reset", "/api/auth/", "/api/login",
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
	// Two callers skip the barrier. An event stream corrects a stale result with a later poll. A change via the control socket needs no
	// second authorization, because access to that socket does not depend on stored users.
	if c.Watching || (!exports && (c.Operator || !changesDefinitions(e.Method, e.Pattern))) {
		return r, nil
	}
	if err := s.CatchUp(r.Context()); err != nil {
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
