package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/events"
)

// The tags that let a user use the HTTP API. An administrator may do what all others
// may, and whoever has one of them may do what needs management.
const (
	tagManagement    = "management"
	tagPolicymaker   = "policymaker"
	tagMonitoring    = "monitoring"
	TagAdministrator = "administrator"
)

// Caller is who sends a request.
type Caller struct {
	From string // the address it came from

	Identity *auth.Identity // nil for the operator of this machine, and for nobody
	Tags     []string
	// Operator came through the control socket, which its file's permissions decide, and
	// may do everything.
	Operator bool
	// configured is what the node's configuration has done, as an operator.
	configured bool
	// Watching is whose stream of events looks again and again: that is no login each time, nor
	// news for the log.
	Watching bool
}

// ConfigurationCaller is the node's, or a file that it names.
func ConfigurationCaller(from string) *Caller {
	return &Caller{Operator: true, configured: true, From: from}
}

type callerKey struct{}

func WithCaller(ctx context.Context, c *Caller) context.Context {
	actor := c.User()
	if c.Operator && !c.configured {
		actor = events.CLI
	}
	return context.WithValue(events.WithActor(ctx, actor), callerKey{}, c)
}

// CallerOf is who sent the request that ctx belongs to: every handler has one.
func CallerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	if c == nil {
		return &Caller{} // who may do nothing
	}
	return c
}

// Name is who the audit says it was.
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

// User is the caller's, "" for the operator of this machine.
func (c *Caller) User() string {
	if c.Identity == nil {
		return ""
	}
	return c.Identity.Name
}

func (c *Caller) tagged(tags ...string) bool {
	return c.Operator || slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(c.Tags, tag) })
}

func (c *Caller) CanManage() bool {
	return c.tagged(tagManagement, tagPolicymaker, tagMonitoring, TagAdministrator)
}
func (c *Caller) CanMonitor() bool      { return c.tagged(tagMonitoring, TagAdministrator) }
func (c *Caller) canSetPolicy() bool    { return c.tagged(tagPolicymaker, TagAdministrator) }
func (c *Caller) IsAdministrator() bool { return c.tagged(TagAdministrator) }
func (c *Caller) is(user string) bool   { return c.Identity != nil && c.Identity.Name == user }

// CanSeeUser says whether the connections and channels of a user are shown to the caller:
// its own are, and all to who monitors.
func (c *Caller) CanSeeUser(user string) bool { return c.CanMonitor() || c.is(user) }

// CanAccess says whether what is in a vhost is shown to the caller.
func (c *Caller) CanAccess(vhost string) bool {
	return c.IsAdministrator() || (c.Identity != nil && c.Identity.VHostAccess(vhost) == nil)
}

// CanSeeVHost says whether the caller is told that a vhost exists.
func (c *Caller) CanSeeVHost(vhost string) bool { return c.CanMonitor() || c.CanAccess(vhost) }

// CanActOn says whether a caller may do something with what belongs to a user, such as a
// connection: everything with its own, look at all when it monitors.
func (c *Caller) CanActOn(user, method string) bool {
	if c.is(user) || c.IsAdministrator() {
		return true
	}
	return method != http.MethodDelete && c.CanMonitor()
}

// CheckAccess checks one permission for a route that is not an operation of the core. If the check fails, it responds.
func CheckAccess(r *http.Request, a auth.Access, on auth.Resource) error {
	return CheckInVHost(r, on.VHost, func(id *auth.Identity) error { return id.CheckAccess(a, on) })
}

// CheckInVHost is permits with any check in a virtual host.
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
