package node

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/control"
)

// StandAlone reconfigures this node as a single-node cluster (see meta.StandAlone) and then stops the node.
// Like force_standalone_khepri_boot --force, it gives up the messages that only other nodes have.
func (n *Node) StandAlone(ctx context.Context) error {
	err := n.forceRecovery(ctx, func([]string) error { return nil })
	if err == nil {
		n.halt()
	}
	return err
}

// Forget removes another node from the cluster; see meta.Forget.
func (n *Node) Forget(ctx context.Context, name string, force bool) error {
	return n.cluster.Meta.Forget(ctx, name, force)
}

// Maintain drains or revives the node. It implements roster.Local.
func (n *Node) Maintain(ctx context.Context, drained bool) error {
	if drained {
		return n.drainer.Drain(ctx)
	}
	return n.drainer.Revive(ctx)
}

// Answer responds to a management query from another node. It implements roster.Local.
func (n *Node) Answer(ctx context.Context, question []byte) []byte {
	return n.management.Answer(ctx, question)
}

// API returns a handler for the HTTP API that skips authentication and gives every request full permissions.
func (n *Node) API() http.Handler { return n.management.Operator() }

// Replicas returns this node's queue group replicas. test/sim compares them across nodes.
func (n *Node) Replicas() []*group.Group { return n.cluster.Host.Groups() }

// MQTTState returns the store of the replicated MQTT state. test/sim uses it.
func (n *Node) MQTTState() mqttstate.Store { return n.retained }

// Drain puts the node into maintenance mode, in which it serves no clients and leads no group. Revive or a restart ends the mode.
func (n *Node) Drain(ctx context.Context) error { return n.drainer.Drain(ctx) }

// Revive takes the node out of maintenance mode.
func (n *Node) Revive(ctx context.Context) error { return n.drainer.Revive(ctx) }

// Reset makes a drained node leave its cluster and delete its data, like "warrenctl reset", and then restarts the node. If no reset is
// needed, notNeeded gives the reason.
func (n *Node) Reset(ctx context.Context) (notNeeded string, err error) {
	notNeeded, err = n.resetter.Reset(ctx, false)
	if err == nil && notNeeded == "" {
		n.halt()
	}
	return notNeeded, err
}

// Close closes the named client connection, and reports whether it existed.
func (n *Node) Close(name, reason string) bool { return n.clients.Close(name, reason) }

// Channels counts the channels of a user.
func (n *Node) Channels(user string) int { return n.clients.UserChannels(user) }

// Readiness implements /healthz/ready. It returns nil if this node can accept client traffic and it is safe to restart the next node in a
// rolling restart.
func (n *Node) Readiness() error { return n.health.Readiness() }

// Status returns this node's view of the cluster, including the leader of each queue.
func (n *Node) Status() control.Status { return n.replication.WithQueues() }
