// Package cluster ties together the replication components of one node. It maps queue groups to engines, places new queues, and reconciles
// each group's queues with their definitions. It also tracks which remote processes have exited.
//
// The package holds no durable state. The meta group stores the definitions, and the queue groups store the messages. All state in this
// package can be rebuilt from those groups.
//
// # Locks
//
// Definitions.mu is taken before edge.Edge.mu. Engines.mu is taken before reconciler.mu, relocator.mu and settingsGuard.mu.
package cluster

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
)

// Meta is the part of the meta group that this package uses.
type Meta interface {
	View(func(*topology.Topology))
	Current(ctx context.Context) error
	Apply(ctx context.Context, c topology.Command) (topology.Result, error)
	Groups() []meta.GroupInfo
	Nodes() []meta.Node
	Level() uint64
}

// TransientGroup is the group ID of a node's own transient queues. No replicated group has this ID.
const TransientGroup = 0

// settingsOf returns the effective settings of q, in the form that is sent to its group.
func settingsOf(m Meta, q *topology.Queue) (s queue.Settings) {
	m.View(func(t *topology.Topology) { s = t.Settings(q) })
	return s
}

// targetOf returns the replicated group that serves q or, for a transient queue, the process that hosts it.
func targetOf(q *topology.Queue) edge.Target {
	if q.Group != 0 {
		return edge.Target{Group: q.Group}
	}
	return edge.Target{Home: q.Home, Epoch: q.HomeEpoch}
}

// VHostOf returns the virtual host of a queue, or "" if the queue is unknown.
func VHostOf(m Meta, id queue.ID) (vhost string) {
	m.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			vhost = q.VHost
		}
	})
	return vhost
}

// Locate returns the group or process that serves a queue. It returns false if the queue is not defined.
func Locate(m Meta, id queue.ID) (t edge.Target, ok bool) {
	m.View(func(top *topology.Topology) {
		if q := top.QueueByID(id); q != nil {
			t, ok = targetOf(q), true
		}
	})
	return t, ok
}

// Moving reports whether a queue has an active move to another group.
func Moving(m Meta, id queue.ID) (yes bool) {
	m.View(func(t *topology.Topology) {
		q := t.QueueByID(id)
		yes = q != nil && q.Move().Active
	})
	return yes
}

// here reports whether q is a transient queue hosted by the given process.
func here(q *topology.Queue, self leader.EdgeID) bool {
	return q.Group == 0 && q.Home == self.Node && q.HomeEpoch == self.Epoch
}
