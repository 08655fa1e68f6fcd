package management

import (
	"context"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/topology"
)

// accessLevel is what a route requires of its caller.
type accessLevel int

// The access levels, from none to all. Access to a vhost is checked only if the path names one.
const (
	anyone        accessLevel = iota // including unauthenticated clients
	loggingIn                        // a tag of the HTTP API; the credentials are in the body, and the handler checks them
	manager                          // a tag of the HTTP API
	vhostUser                        // a tag of the HTTP API, and access to the vhost
	observer                         // the same as vhostUser, or monitoring
	policymaker                      // policymaker, and access to the vhost
	owner                            // being the user that the path names; else monitoring to look and administrator to change
	monitor                          // monitoring
	administrator                    // administrator
)

// grants says whether a caller that may use the HTTP API at all has a right on what
// the path names; if not, why.
func (s *Server) grants(c *Caller, need accessLevel, method string, p params) (refusal string) {
	vhost, named := p["vhost"]
	named = named && s.hasVHost(vhost) // what does not exist is not found later
	ok := true
	switch need {
	case vhostUser:
		ok, refusal = !named || c.visits(vhost), "User not authorised to access virtual host"
	case observer:
		ok, refusal = !named || c.learnsOf(vhost), "User not authorised to access virtual host"
	case policymaker:
		ok, refusal = c.makesPolicy() && (!named || c.visits(vhost)), "User not authorised to access object"
	case owner:
		ok, refusal = c.owns(p["user"], method), "User not authorised to access object"
	case monitor:
		ok, refusal = c.monitors(), "Not monitor user"
	case administrator:
		ok, refusal = c.administers(), "Not administrator user"
	}
	if ok {
		return ""
	}
	return refusal
}

// owns says whether a caller may do something with what belongs to a user, such as a
// connection: everything with its own, look at all when it monitors.
func (c *Caller) owns(user, method string) bool {
	if c.is(user) || c.administers() {
		return true
	}
	return method != http.MethodDelete && c.monitors()
}

// visible are the vhosts whose contents a list shows: the one that the path names, or
// all that the caller has access to.
func (s *Server) visible(ctx context.Context, p params) (vhosts []string) {
	if vhost, one := p["vhost"]; one {
		return []string{vhost}
	}
	return s.vhosts(callerOf(ctx).visits)
}

// vhosts are the names of those that a caller may have to do with.
func (s *Server) vhosts(which func(vhost string) bool) (names []string) {
	s.cfg.Definitions.View(func(t *topology.Topology) { names = t.VHosts() })
	return slices.DeleteFunc(names, func(name string) bool { return !which(name) })
}
