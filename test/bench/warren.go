//go:build linux

package bench

import (
	"context"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/test/cluster"
)

// Warren returns a broker that runs Warren with the given options.
func Warren(id, title, version string, o cluster.Options, listeners Listeners) Broker {
	o.Protocols = listeners != AMQPOnly
	switch listeners {
	case WithStreams: // turn the other protocols off again
		o.Env = append(slices.Clip(o.Env),
			"WARREN_STOMP_LISTEN=", "WARREN_MQTT_LISTEN=", "WARREN_WEB_STOMP_LISTEN=", "WARREN_WEB_MQTT_LISTEN=", "WARREN_ENABLED_PLUGINS=")
	case WithProtocols: // match the protocol settings used for RabbitMQ
		o.Args = append(slices.Clip(o.Args), "--mqtt-durable-queue-type=quorum", fmt.Sprint("--mqtt-prefetch=", Prefetch), "--mqtt-mailbox-soft-limit=0")
	}
	return Broker{ID: id, Title: title, Version: version, Start: func(ctx context.Context, nodes int) (Cluster, error) {
		o.Size = nodes
		w, err := cluster.Run(ctx, o)
		if err != nil {
			return nil, err
		}
		return warrenCluster{amqpCluster{set: &w.Set, queueType: quorumQueue}}, nil
	}}
}

type warrenCluster struct{ amqpCluster }

// withQueuesOf returns the same cluster, for the replica count of the given broker.
func (c warrenCluster) withQueuesOf(broker string) warrenCluster {
	c.oneReplica = broker == IDOneReplica
	return c
}

// isComplete reports whether a group with the given number of replicas has all that its queues were declared with. On more than three nodes,
// a group has an extra replica while one of them moves.
func (c warrenCluster) isComplete(replicas int) bool {
	if c.oneReplica {
		return replicas == 1
	}
	return replicas >= min(Nodes, len(c.set.Nodes))
}

func (c warrenCluster) Leaders(ctx context.Context, t Topology) ([]int, error) {
	status, err := c.set.Nodes[0].Status(ctx)
	if err != nil {
		return nil, err
	}
	names := map[string]string{} // node names by server ID
	for _, n := range status.Nodes {
		names[n.ID] = n.Name
	}
	replicas := map[uint64]int{} // replica counts by group
	for _, g := range status.Groups {
		replicas[g.ID] = len(g.Replicas)
	}
	leaders := map[string]string{}
	for _, q := range status.Queues {
		if c.isComplete(replicas[q.Group]) {
			leaders[q.Name] = names[q.Leader]
		}
	}
	return c.nodeIndexes(t, leaders), nil
}

// nodeIndexes returns the node index of each queue's leader, or -1 if there is none. leaders maps queue names to node names.
func (c amqpCluster) nodeIndexes(t Topology, leaders map[string]string) []int {
	nodes := make([]int, t.Queues)
	for i := range nodes {
		leader := leaders[t.Queue(i)]
		nodes[i] = slices.IndexFunc(c.set.Nodes, func(n *cluster.Node) bool { return n.Name == leader })
	}
	return nodes
}
