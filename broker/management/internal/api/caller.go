package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/events"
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
		actor = events.CLI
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
		return "local"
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
