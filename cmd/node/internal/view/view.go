// Package view answers read-only queries about nodes, queue groups and definitions, using the node's local state.
package view

import (
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/xslices"
)

// Components holds a node's cluster components. The components call each other through a View, so create the View first, from an empty
// Components. Then fill in the fields before any component runs.
type Components struct {
	Self       leader.EdgeID
	Members    *membership.Membership
	Conns      *peer.Conns
	Transports *peer.Transports
	Flags      *nodestate.Flags
	Alarms     *alarm.Alarms
	Meta       *meta.Meta
	Liveness   *cluster.Liveness
	Engines    *cluster.Engines
	Host       *group.Host
	Reverts    *revert.Record
}

// View is a node's view of its cluster.
type View struct{ c *Components }

// New returns a View of c.
func New(c *Components) *View { return &View{c} }

// ClusterID is "" until the node belongs to a cluster.
func (v *View) ClusterID() string {
	if v.c.Meta == nil {
		return ""
	}
	return v.c.Meta.ClusterID()
}

// ClusterName returns the cluster name set by an operator at runtime, or else the configured name.
func (v *View) ClusterName(configured string) (name string) {
	v.c.Meta.View(func(t *topology.Topology) { name = t.ClusterName(configured) })
	return name
}

// HasVHost reports whether a virtual host exists.
func (v *View) HasVHost(name string) (ok bool) {
	v.c.Meta.View(func(t *topology.Topology) { ok = t.VHost(name) != nil })
	return ok
}

// QueueName returns the name of a queue.
func (v *View) QueueName(id queue.ID) (name string, ok bool) {
	v.c.Meta.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			name, ok = q.Name, true
		}
	})
	return name, ok
}

// QueuesIn returns the queues that are defined in a group.
func (v *View) QueuesIn(id uint64) (queues []queue.ID) {
	v.c.Meta.View(func(t *topology.Topology) {
		queues = xslices.Map(t.QueuesIn(id), func(q *topology.Queue) queue.ID { return q.ID })
	})
	return queues
}
