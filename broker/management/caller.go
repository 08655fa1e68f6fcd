package management

import (
	"context"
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
	tagAdministrator = "administrator"
)

// Caller is who sends a request.
type Caller struct {
	From string // the address it came from

	id   *auth.Identity // nil for the operator of this machine, and for nobody
	tags []string
	// operator came through the control socket, which its file's permissions decide, and
	// may do everything.
	operator bool
	// configured is what the node's configuration has done, as an operator.
	configured bool
	// watching is whose stream of events looks again and again: that is no login each time, nor
	// news for the log.
	watching bool
}

// configuration is the node's, or a file that it names.
func configuration(from string) *Caller { return &Caller{operator: true, configured: true, From: from} }

type callerKey struct{}

func withCaller(ctx context.Context, c *Caller) context.Context {
	actor := c.user()
	if c.operator && !c.configured {
		actor = events.CLI
	}
	return context.WithValue(events.WithActor(ctx, actor), callerKey{}, c)
}

// callerOf is who sent the request that ctx belongs to: every handler has one.
func callerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	if c == nil {
		return &Caller{} // who may do nothing
	}
	return c
}

// name is who the audit says it was.
func (c *Caller) name() string {
	switch {
	case c.configured:
		return "configuration"
	case c.operator:
		return "local"
	case c.id == nil:
		return ""
	}
	return c.id.Name
}

// user is the caller's, "" for the operator of this machine.
func (c *Caller) user() string {
	if c.id == nil {
		return ""
	}
	return c.id.Name
}

func (c *Caller) tagged(tags ...string) bool {
	return c.operator || slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(c.tags, tag) })
}

func (c *Caller) manages() bool {
	return c.tagged(tagManagement, tagPolicymaker, tagMonitoring, tagAdministrator)
}
func (c *Caller) monitors() bool      { return c.tagged(tagMonitoring, tagAdministrator) }
func (c *Caller) makesPolicy() bool   { return c.tagged(tagPolicymaker, tagAdministrator) }
func (c *Caller) administers() bool   { return c.tagged(tagAdministrator) }
func (c *Caller) is(user string) bool { return c.id != nil && c.id.Name == user }

// sees says whether the connections and channels of a user are shown to the caller:
// its own are, and all to who monitors.
func (c *Caller) sees(user string) bool { return c.monitors() || c.is(user) }

// visits says whether what is in a vhost is shown to the caller.
func (c *Caller) visits(vhost string) bool {
	return c.administers() || (c.id != nil && c.id.VHostAccess(vhost) == nil)
}

// learnsOf says whether the caller is told that a vhost exists.
func (c *Caller) learnsOf(vhost string) bool { return c.monitors() || c.visits(vhost) }
