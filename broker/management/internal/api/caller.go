package api

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/internal/errcode"
)

// The user tags of the HTTP API. The "administrator" tag implies all other tags, and every tag implies "management".
const (
	tagManagement    = "management"
	tagPolicymaker   = "policymaker"
	tagMonitoring    = "monitoring"
	TagAdministrator = "administrator"
)

// Caller is the sender of a request. The zero value has no permissions.
type Caller struct {
	From string // the client's address

	Identity *auth.Identity // nil for the control socket and for unauthenticated clients
	Tags     []string
	// Operator grants full access. It is set for the control socket, which is protected by file permissions.
	Operator bool
	// OnBehalfOf, with Operator, is the user whose request has caused this one. Only the audit log and events use it.
	OnBehalfOf string
	// configured is set if the change comes from the node's own configuration. It implies Operator.
	configured bool
	// Watching marks the internal requests by which an event stream polls the API. They are not counted as logins or logged if denied.
	Watching bool
}

// ConfigurationCaller returns the Caller for changes made by the node's configuration. The argument is a node or file name.
func ConfigurationCaller(from string) *Caller {
	return &Caller{Operator: true, configured: true, From: from}
}

type callerKey struct{}

// WithCaller returns a context that carries c. Broker events emitted under that context name c as the actor.
func WithCaller(ctx context.Context, c *Caller) context.Context {
	actor := c.User()
	if c.Operator && !c.configured {
		actor = cmp.Or(c.OnBehalfOf, events.CLI)
	}
	return context.WithValue(events.WithActor(ctx, actor), callerKey{}, c)
}

// CallerOf returns the caller of the request that ctx belongs to. It never returns nil.
func CallerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	if c == nil {
		return &Caller{}
	}
	return c
}

// Name returns the caller's name in the audit log.
func (c *Caller) Name() string {
	switch {
	case c.configured:
		return "configuration"
	case c.Operator:
		return cmp.Or(c.OnBehalfOf, "local")
	case c.Identity == nil:
		return ""
	}
	return c.Identity.Name
}

// User returns the caller's user name, or "" for the control socket.
func (c *Caller) User() string {
	if c.Identity == nil {
		return ""
	}
	return c.Identity.Name
}

func (c *Caller) tagged(tags ...string) bool {
	return c.Operator || slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(c.Tags, tag) })
}

// CanManage reports whether the caller may use the HTTP API at all.
func (c *Caller) CanManage() bool {
	return c.tagged(tagManagement, tagPolicymaker, tagMonitoring, TagAdministrator)
}

// CanMonitor reports whether the caller may see all nodes and clients.
func (c *Caller) CanMonitor() bool   { return c.tagged(tagMonitoring, TagAdministrator) }
func (c *Caller) canSetPolicy() bool { return c.tagged(tagPolicymaker, TagAdministrator) }

// IsAdministrator reports whether the caller may use every route.
func (c *Caller) IsAdministrator() bool { return c.tagged(TagAdministrator) }
func (c *Caller) is(user string) bool   { return c.Identity != nil && c.Identity.Name == user }

// CanSeeUser reports whether the caller may see a user's connections and channels.
func (c *Caller) CanSeeUser(user string) bool { return c.CanMonitor() || c.is(user) }

// CanAccess reports whether the caller may see the contents of a virtual host.
func (c *Caller) CanAccess(vhost string) bool {
	return c.IsAdministrator() || (c.Identity != nil && c.Identity.VHostAccess(vhost) == nil)
}

// CanSeeVHost reports whether the caller may know that a virtual host exists. To show the objects in it, check CanAccess instead.
func (c *Caller) CanSeeVHost(vhost string) bool { return c.CanMonitor() || c.CanAccess(vhost) }

// CanActOn reports whether the caller may apply an HTTP method to a user's objects, such as connections. That user and administrators may
// do anything, and the monitoring tag allows everything but DELETE.
func (c *Caller) CanActOn(user, method string) bool {
	if c.is(user) || c.IsAdministrator() {
		return true
	}
	return method != http.MethodDelete && c.CanMonitor()
}

// CheckAccess checks the caller's permission for a queue or exchange. Routes that go through package core get this check there.
func CheckAccess(r *http.Request, a auth.Access, on auth.Resource) error {
	return CheckInVHost(r, on.VHost, func(id *auth.Identity) error { return id.CheckAccess(a, on) })
}

// CheckInVHost verifies that the caller may access vhost, and then runs check. Requests from the control socket always pass.
func CheckInVHost(r *http.Request, vhost string, check func(*auth.Identity) error) error {
	c := CallerOf(r.Context())
	if c.Operator {
		return nil
	}
	err := c.Identity.VHostAccess(vhost)
	if err == nil {
		err = check(c.Identity)
	}
	if err != nil {
		return AccessRefused(c, err)
	}
	return nil
}

const realm = `Basic realm="RabbitMQ Management"`

// Authenticate returns a request's caller. It fails unless one of the caller's user tags grants API access. It may set response headers.
func (s *Gate) Authenticate(w http.ResponseWriter, r *http.Request) (*Caller, error) {
	return s.authenticateFor(Management, w, r)
}

// authenticateFor is like Authenticate, but leaves the check of the user's tags to the route if that needs Standby.
func (s *Gate) authenticateFor(tag Tag, w http.ResponseWriter, r *http.Request) (*Caller, error) {
	if _, _, given := credentials(r); !given {
		w.Header().Set("WWW-Authenticate", realm)
		return nil, &Error{Status: http.StatusUnauthorized, Code: errcode.NoCredentials}
	}
	c, err := s.Identify(r)
	switch {
	case errors.Is(err, auth.ErrLoopbackOnly):
		s.RefuseLogin(w, r, err)
		return nil, NotAuthorized(errcode.LoopbackOnly, "User can only log in via localhost")
	case err != nil && !s.MetadataLoaded(): // this node has not loaded all users yet, so the login may be valid; ask the client to retry
		return nil, Unavailable(errors.New("this node is starting and has not loaded all users yet; try again shortly"))
	case err != nil:
		s.RefuseLogin(w, r, err)
		w.Header().Set("WWW-Authenticate", realm)
		return nil, ErrLoginFailed
	case tag != Standby && !c.CanManage():
		return nil, Refuse(c, errcode.MissingTag, "Not management user")
	}
	return c, nil
}

// RefuseLogin logs a failed login and delays the response.
func (s *Gate) RefuseLogin(w http.ResponseWriter, r *http.Request, err error) {
	s.denied("from", r.RemoteAddr, "error", err)
	if s.Refused != nil {
		user, _, _ := credentials(r)
		client := refusal.Client{Connection: r.RemoteAddr, Name: "HTTP API", Host: refusal.HostOf(peer(r))}
		s.Refused.Add(refusal.Key{Kind: refusal.Request, Reason: refusal.LoginFailed, User: user}, 1, "", client)
	}
	if s.Penalty != nil {
		s.Penalty(w, r)
	}
}

// Identify verifies the credentials of a request without counting a login attempt.
func (s *Gate) Identify(r *http.Request) (*Caller, error) {
	user, password, _ := credentials(r)
	ctx := r.Context()
	if _, p := s.router.find(sentPath(r)); p["vhost"] != "" && s.Defs.HasVHost(p["vhost"]) {
		ctx = auth.WithVHost(ctx, p["vhost"]) // as in RabbitMQ, LDAP's tag queries can depend on it
	}
	id, err := s.LoginPassword(ctx, user, password, peer(r))
	if err != nil {
		return nil, err
	}
	return &Caller{From: r.RemoteAddr, Identity: id, Tags: id.Tags()}, nil
}

// CountAttempt records a login attempt if the request has credentials. As in RabbitMQ, valid credentials with insufficient permissions
// count as a failed login.
func (s *Gate) CountAttempt(r *http.Request, ok bool) {
	if user, _, given := credentials(r); given {
		s.Counters.Count(httpProtocol, peer(r), user, ok)
	}
}

// credentials parses the Authorization header. A bearer token is returned as the password, with an empty user name.
func credentials(r *http.Request) (user, password string, given bool) {
	if user, password, given = r.BasicAuth(); given {
		return user, password, true
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return "", token, strings.EqualFold(scheme, "Bearer")
}

// denied logs why a request was refused.
func (s *Gate) denied(args ...any) { s.refusals.Log(s.Logger, "HTTP access denied", args...) }

// peer returns the client's address, or nil if it is not an IP address.
func peer(r *http.Request) net.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return nil
	}
	return net.TCPAddrFromAddrPort(at)
}

// BasicAuthDisabled is the reason for refusing a password when only tokens are accepted.
const BasicAuthDisabled = "HTTP access denied: basic auth disabled"

// httpProtocol is the protocol name in the counters of login attempts.
const httpProtocol = "http"
