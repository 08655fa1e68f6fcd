package api

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/unresponsive"
)

// Gate routes requests. Before running a handler, it authenticates the caller and enforces the Route's requirements.
type Gate struct {
	Defs           Catalog
	MetadataLoaded func() bool
	AwaitDeletions func(context.Context) // may be nil
	Lease          Lease                 // nil if there are no other nodes
	LoginPassword  func(ctx context.Context, user, password string, peer net.Addr) (*auth.Identity, error)
	Penalty        func(http.ResponseWriter, *http.Request)
	TokensOnly     bool
	Counters       *auth.Attempts
	Refused        *refusal.Record // counts failed logins; may be nil
	FindUser       func(name string) (auth.User, bool)
	ResolveNode    func(name string) string // expands the short name of a node
	Admission      *admission.Window
	Memory         Memory
	Closed         func() (reason string, localUsers []string) // see checkOpen; may be nil
	Sandbox        func(*Endpoint) Handler                     // returns the handler for the dry runs of a Sandboxed route
	Logger         *slog.Logger

	router   router
	served   []Endpoint
	refusals auth.Refusals
	creating creations
}

// Register adds routes. It fails if a route does not set Tag, or a required VHost check or DryRun.
func (s *Gate) Register(routes []Route) error {
	for _, x := range routes {
		method, patterns, _ := strings.Cut(x.Match, " ")
		for pattern := range strings.FieldsSeq(patterns) {
			e := Endpoint{method, pattern, x}
			if err := e.validate(); err != nil {
				return err
			}
			s.served = append(s.served, e)
			s.router.handle(method, pattern, func(w http.ResponseWriter, r *http.Request, p Params) error { return s.serve(&e, w, r, p) })
		}
	}
	return nil
}

// Endpoints returns the registered endpoints.
func (s *Gate) Endpoints() []Endpoint { return s.served }

// AllowedMethods returns the Allow header for the path of r, or "" if no route has that path.
func (s *Gate) AllowedMethods(r *http.Request) string {
	if found, _ := s.router.find(sentPath(r)); found != nil {
		return found.allow()
	}
	return ""
}

func (s *Gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := s.router.serve(w, r); err != nil {
		s.fail(w, err)
	}
}

// Require wraps a non-API handler so that callers need the given user tag.
func (s *Gate) Require(tag Tag, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r, err := s.admit(&Route{Tag: tag}, w, r, nil)
		if err != nil {
			s.fail(w, err)
			return
		}
		h.ServeHTTP(w, r)
	})
}

func (s *Gate) fail(w http.ResponseWriter, err error) {
	if e, ok := errors.AsType[*Error](err); ok && e.denied != nil {
		s.denied(e.denied...)
	}
	WriteError(w, err)
}

// serve runs an endpoint's checks, and then its handler. The order of the checks matters: it decides which error a client gets.
func (s *Gate) serve(e *Endpoint, w http.ResponseWriter, r *http.Request, p Params) error {
	if err := s.checkRestrictions(e, r); err != nil {
		return err
	}
	r, err := s.admit(&e.Route, w, r, p)
	if err != nil {
		return err
	}
	if err := s.checkOpen(e, p); err != nil {
		return err
	}
	r, err = e.checkInput(&s.router, w, r)
	if err != nil && e.Tag <= LoggingIn { // the error quotes the query, and the client has not logged in
		return BadRequest("the query string is malformed or has a parameter more than once; percent-encode its values, and give each parameter once")
	}
	if err != nil {
		return err
	}
	return s.pace(e, r, p["vhost"], func(r *http.Request) error { return s.serveAdmitted(e, w, r, p) })
}

// serveAdmitted runs the checks that need current definitions, and then the handler.
func (s *Gate) serveAdmitted(e *Endpoint, w http.ResponseWriter, r *http.Request, p Params) error {
	r, err := s.readBarrier(e, w, r, p)
	if err != nil {
		return err
	}
	return s.serveVisible(e, w, r, func(w http.ResponseWriter) error { return s.reportMissingVHost(e, r, p, s.handle(e, w, r, p)) })
}

// reportMissingVHost gives err the code VHostNotFound if the request failed because the virtual host in its path does not exist. The status
// and the body stay as they are, because they follow RabbitMQ and differ between routes.
func (s *Gate) reportMissingVHost(e *Endpoint, r *http.Request, p Params, err error) error {
	vhost, named := p["vhost"]
	if err == nil || !named || s.Defs.HasVHost(vhost) || (!e.revealsVHost(p) && !CallerOf(r.Context()).CanSeeVHost(vhost)) {
		return err
	}
	switch response := codedResponse(err); response.Code {
	case errcode.ObjectNotFound, errcode.NotFound, errcode.AccessRefused: // a missing virtual host has no objects and no permissions
		return response.WithCode(errcode.VHostNotFound)
	}
	return err
}

// handle checks the objects in the path, and runs the handler.
func (s *Gate) handle(e *Endpoint, w http.ResponseWriter, r *http.Request, p Params) error {
	if s.AwaitDeletions != nil && e.Tag > LoggingIn && e.Tag != Standby {
		s.AwaitDeletions(r.Context())
	}
	if e.MustExist && !s.Defs.Exists(p, s.FindUser) {
		return ErrMissing
	}
	if vhost, named := p["vhost"]; named && e.VHost == VHostOrEmpty && !CallerOf(r.Context()).CanAccess(vhost) {
		return ReplyList(w, r, []any{})
	}
	if node, named := p["node"]; named {
		p["node"] = s.ResolveNode(node)
	}
	if CreatesOnly(r) {
		if !e.Creates {
			return BadRequest("this route does not support If-None-Match; send the request without that header")
		}
		leave, err := s.creating.enter(r.Context(), r.URL.Path)
		if err != nil {
			return err
		}
		defer leave()
	}
	if e.Method == get && e.Cost != Constant && strings.Contains(e.Query, "columns") { // a list or an object, which is read in several steps
		r = r.WithContext(unresponsive.Track(r.Context()))
	}
	handler := e.Handler
	if dryrun.Active(r.Context()) {
		if e.DryRun != Sandboxed {
			return EndDryRun(w, r, "whether the operation is possible; only the access to it was checked")
		}
		handler = s.Sandbox(e)
	}
	return s.reserve(e, r, func(r *http.Request) error { return handler(w, withWarnings(w, withTypoCheck(&e.Route, w, r)), p) })
}

func (s *Gate) checkRestrictions(e *Endpoint, r *http.Request) error {
	c := CallerOf(r.Context())
	_, _, password := r.BasicAuth()
	_, _, given := credentials(r)
	switch {
	case c.Operator, c.Watching:
	case e.Closed != "":
		return NewError(http.StatusMethodNotAllowed, "method_not_allowed", e.Closed)
	case e.Tag <= LoggingIn || !s.TokensOnly:
	case password:
		return Refuse(&Caller{From: r.RemoteAddr}, errcode.Unauthorized, BasicAuthDisabled)
	case !given:
		return Refuse(&Caller{From: r.RemoteAddr}, errcode.NoCredentials, "HTTP access denied: no credentials")
	}
	return nil
}

// admit authenticates and authorizes a request, and validates the names in it. The returned request carries the caller.
func (s *Gate) admit(x *Route, w http.ResponseWriter, r *http.Request, p Params) (*http.Request, error) {
	c := CallerOf(r.Context())
	login := x.Tag > LoggingIn && !c.Operator && !c.Watching
	if login {
		var err error
		if c, err = s.authenticateFor(x.Tag, w, r); err != nil {
			s.CountAttempt(r, false)
			return nil, err
		}
		r = r.WithContext(WithCaller(r.Context(), c))
	}
	invalid := s.checkNames(r, c, p) // must precede the permission checks, because it may replace names in p with their stored spelling
	code, refusal := x.refusal(s.Defs, c, r.Method, p)
	if login {
		s.CountAttempt(r, refusal == "")
	}
	switch {
	case refusal != "":
		return nil, Refuse(c, code, refusal)
	case invalid != "":
		return nil, BadRequest(invalid)
	}
	return r, nil
}
