//go:build linux

package bench

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/test/cluster"
)

// rabbitMQConfig disables the management plugin's statistics, which cost CPU time. The benchmark uses the plugin only to find queue
// leaders.
const rabbitMQConfig = "management.disable_stats = true\nmanagement_agent.disable_metrics_collector = true\n"

// rabbitMQProtocolConfig selects quorum queues for persistent MQTT sessions and stops RabbitMQ from dropping QoS 0 messages.
var rabbitMQProtocolConfig = fmt.Sprintf("mqtt.durable_queue_type = quorum\nmqtt.prefetch = %d\nmqtt.mailbox_soft_limit = 0\n", Prefetch)

// RabbitMQ returns a broker that runs the conda-forge installation in prefix. An empty prefix selects Debian's package. id is IDClassic or
// IDRabbitMQ.
func RabbitMQ(id, prefix, version string, listeners Listeners) Broker {
	o := cluster.RabbitMQOptions{Prefix: prefix, Plugins: []string{"rabbitmq_management"}, Config: rabbitMQConfig}
	switch listeners {
	case WithStreams:
		o.Plugins = append(o.Plugins, "rabbitmq_stream")
	case WithProtocols:
		o.Plugins, o.Config = append(o.Plugins, "rabbitmq_mqtt", "rabbitmq_stomp"), o.Config+rabbitMQProtocolConfig
	}
	queueType := queueTypeOf(id)
	return Broker{ID: id, Title: "RabbitMQ " + queueType, Version: version, Start: func(ctx context.Context, nodes int) (Cluster, error) {
		o.Size, o.Discover = nodes, nodes > 1
		set, err := cluster.RunRabbitMQWith(ctx, o)
		if err != nil {
			return nil, err
		}
		return rabbitMQCluster{amqpCluster{set: set, queueType: queueType}}, nil
	}}
}

func queueTypeOf(broker string) string {
	if broker == IDClassic {
		return classicQueue
	}
	return quorumQueue
}

type rabbitMQCluster struct{ amqpCluster }

// withQueuesOf returns the same cluster, for the queue type of the given broker.
func (c rabbitMQCluster) withQueuesOf(broker string) rabbitMQCluster {
	c.queueType = queueTypeOf(broker)
	return c
}

func (c rabbitMQCluster) Leaders(ctx context.Context, t Topology) ([]int, error) {
	var queues []struct {
		Name    string
		Type    string
		Node    string
		Leader  string
		Members []string
	}
	if err := callAPI(ctx, c.set.Nodes[0], http.MethodGet, "/queues", "", &queues); err != nil {
		return nil, fmt.Errorf("list RabbitMQ's queues: %w", err)
	}
	leaders := map[string]string{}
	for _, q := range queues {
		switch {
		case q.Type != c.queueType:
		case q.Type == classicQueue:
			leaders[q.Name], _, _ = strings.Cut(q.Node, "@")
		case len(q.Members) == len(c.set.Nodes):
			leaders[q.Name], _, _ = strings.Cut(q.Leader, "@")
		}
	}
	return c.nodeIndexes(t, leaders), nil
}
