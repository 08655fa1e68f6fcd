package api

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"
)

// A handler may find its work already done: the object exists, or is gone. It then responds from this node's definitions, which can be ahead
// of the other nodes'. The client may publish through one of those nodes next, so the Gate delays the response until they have caught up.

// Lease is the part of core.Lease that a Gate uses.
type Lease interface {
	Await(ctx context.Context, t time.Time) error
	AwaitVisible(ctx context.Context) error
}

// definitionResources are the paths below /api/ that hold definitions, as opposed to operations on nodes and replicas.
var definitionResources = []string{
	"all-configuration", "bindings", "cluster-name", "definitions", "exchanges", "federation-upstreams", "global-parameters",
	"operator-policies", "parameters", "permissions", "policies", "queues/{vhost}", "shovels", "stream/super-streams", "topic-permissions",
	"user-limits", "users", "vhost-limits", "vhosts", "warren/restore", "warren/super-streams", "warren/vhosts",
}

// editsDefinitions reports whether an endpoint creates, changes or deletes definitions.
func (e *Endpoint) editsDefinitions() bool {
	path := strings.TrimPrefix(e.Pattern, "/api/")
	return changesDefinitions(e.Method, e.Pattern) && !strings.Contains(path, "/scheduled/") &&
		slices.ContainsFunc(definitionResources, func(resource string) bool { return strings.HasPrefix(path, resource) })
}

// showsRoute reports whether a client can use an endpoint to check that a queue, an exchange or a binding exists before it publishes.
func (e *Endpoint) showsRoute() bool {
	return e.Method == get && (strings.Contains(e.Pattern, "/bindings") ||
		e.Pattern == "/api/queues/{vhost}/{queue}" || e.Pattern == "/api/exchanges/{vhost}/{exchange}")
}

// serveVisible runs handle, and delays its response until the definitions that it may have read are in effect on every node.
func (s *Gate) serveVisible(e *Endpoint, w http.ResponseWriter, r *http.Request, handle func(http.ResponseWriter) error) error {
	caller, edits := CallerOf(r.Context()), e.editsDefinitions()
	if s.Lease == nil || caller.Watching || (!edits && !e.showsRoute()) {
		return handle(w)
	}
	if edits && caller.Operator { // other callers have passed a read barrier
		ctx, cancel := context.WithTimeout(r.Context(), CatchUpTime)
		defer cancel()
		if err := s.Lease.Await(ctx, time.Now()); err != nil {
			return Unavailable(err)
		}
	}
	delayed := &delayedResponse{ResponseWriter: w, await: func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), CatchUpTime) // an import outlasts the request's time limit
		defer cancel()
		if err := s.Lease.AwaitVisible(ctx); err != nil && edits { // a read works even if this node cannot apply changes
			return Unavailable(err)
		}
		return nil
	}}
	err := handle(delayed)
	if err != nil && responseTo(err).Status < http.StatusInternalServerError && !delayed.begin() {
		return nil
	}
	return err
}

// delayedResponse calls await before the response begins. If await fails, its error replaces the response.
type delayedResponse struct {
	http.ResponseWriter
	await    func() error
	begun    bool
	replaced bool
}

// begin reports whether the handler's response may be sent.
func (w *delayedResponse) begin() bool {
	if !w.begun {
		w.begun = true
		if err := w.await(); err != nil {
			w.replaced = true
			WriteError(w.ResponseWriter, err)
		}
	}
	return !w.replaced
}

func (w *delayedResponse) WriteHeader(status int) {
	if w.begin() {
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *delayedResponse) Write(b []byte) (int, error) {
	if !w.begin() {
		return len(b), nil
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (w *delayedResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }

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
			"/api/warren/nodes/{node}/", "/api/warren/queues/", "/api/warren/exchanges/", "/api/warren/authenticate", "/api/warren/warnings",
			"/api/connections/", "/api/stream/connections/", "/api/warren/streams/", "/api/reset", "/api/auth/", "/api/login",
			"/api/standby/link/", // the link passes its own barriers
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
	if code, refusal := e.refusal(s.Defs, c, r.Method, p); refusal != "" {
		return nil, Refuse(c, code, refusal)
	}
	return r.WithContext(WithCaller(r.Context(), c)), nil
}
