package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

// Definitions is the cluster's topology. See management.Definitions.
type Definitions interface {
	definitions.Topology
	Current(ctx context.Context) error
}

// Catalog looks up the objects that a request refers to.
type Catalog struct{ Definitions }

// NodeSet provides the names of the local node and of all cluster nodes. See management.Nodes.
type NodeSet interface {
	Self() string
	Names() []string
}

// HasVHost reports whether a virtual host exists.
func (s Catalog) HasVHost(name string) (ok bool) {
	s.View(func(t *topology.Topology) { ok = t.VHost(name) != nil })
	return ok
}

// Exists reports whether the virtual host and the user in the path exist.
func (s Catalog) Exists(p Params, findUser func(string) (auth.User, bool)) bool {
	if v, named := p["vhost"]; named && !s.HasVHost(v) {
		return false
	}
	if u, named := p["user"]; named {
		if _, ok := findUser(u); !ok {
			return false
		}
	}
	return true
}

// InScope reports whether vhost and user match the path parameters. An absent parameter matches anything.
func InScope(p Params, vhost, user string) bool {
	v, oneVHost := p["vhost"]
	u, oneUser := p["user"]
	return (!oneVHost || v == vhost) && (!oneUser || u == user)
}

// Visible returns the virtual hosts to include in a listing: the one named in the URL path, or else all that the caller may access. Access
// to a virtual host in the path is not checked here, because the Gate has already checked it.
func (s Catalog) Visible(ctx context.Context, p Params) (vhosts []string) {
	if vhost, one := p["vhost"]; one {
		return []string{vhost}
	}
	return s.VHosts(CallerOf(ctx).CanAccess)
}

// VHosts returns the names of the matching virtual hosts.
func (s Catalog) VHosts(which func(vhost string) bool) (names []string) {
	s.View(func(t *topology.Topology) { names = t.VHosts() })
	return slices.DeleteFunc(names, func(name string) bool { return !which(name) })
}

// FindQueue returns the queue named in the path. It treats hidden queues and reply queues as missing.
func (s Catalog) FindQueue(p Params) (q topology.Queue, err error) {
	err = ErrMissing
	s.View(func(t *topology.Topology) {
		if found := t.Queue(p["vhost"], p["queue"]); found != nil && !found.Hidden() && !topology.IsReplyQueue(found.Name) {
			q, err = *found, nil
		}
	})
	return q, err
}

// BodyIn checks that the virtual host in the URL path exists, and then parses the body as a JSON object with the required keys.
func (s Catalog) BodyIn(r *http.Request, p Params, keys ...string) (spec.Object, error) {
	if !s.HasVHost(p["vhost"]) {
		return nil, ErrNoVHost
	}
	return Body(r, keys...)
}
