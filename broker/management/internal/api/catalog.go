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

// Catalog looks up the objects that a request names.
type Catalog struct{ Definitions }

// NodeSet names this node and all nodes of the cluster. See management.Nodes.
type NodeSet interface {
	Self() string
	Names() []string
}

// HasVHost says whether a vhost exists.
func (s Catalog) HasVHost(name string) (ok bool) {
	s.View(func(t *topology.Topology) { ok = t.VHost(name) != nil })
	return ok
}

// known says whether the vhost and the user that a path names exist.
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

func InScope(p Params, vhost, user string) bool {
	v, oneVHost := p["vhost"]
	u, oneUser := p["user"]
	return (!oneVHost || v == vhost) && (!oneUser || u == user)
}

// Visible are the vhosts whose contents a list shows: the one that the path names, or
// all that the caller has access to.
func (s Catalog) Visible(ctx context.Context, p Params) (vhosts []string) {
	if vhost, one := p["vhost"]; one {
		return []string{vhost}
	}
	return s.VHosts(CallerOf(ctx).CanAccess)
}

// VHosts are the names of those that a caller may have to do with.
func (s Catalog) VHosts(which func(vhost string) bool) (names []string) {
	s.View(func(t *topology.Topology) { names = t.VHosts() })
	return slices.DeleteFunc(names, func(name string) bool { return !which(name) })
}

// FindQueue returns the queue in the path. Hidden queues and reply queues are not found.
func (s Catalog) FindQueue(p Params) (q topology.Queue, err error) {
	err = ErrMissing
	s.View(func(t *topology.Topology) {
		if found := t.Queue(p["vhost"], p["queue"]); found != nil && !found.Hidden() && !topology.IsReplyQueue(found.Name) {
			q, err = *found, nil
		}
	})
	return q, err
}

// BodyIn is the body of a request for something in a vhost, which must exist.
func (s Catalog) BodyIn(r *http.Request, p Params, keys ...string) (spec.Object, error) {
	if !s.HasVHost(p["vhost"]) {
		return nil, NotFound("vhost_not_found")
	}
	return Body(r, keys...)
}
