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

// RabbitMQ returns a broker that runs the conda-forge installation in prefix. An empty prefix selects Debian's package. If protocols is
// set, the broker also serves MQTT and STOMP. id is IDClassic or IDRabbitMQ.
func RabbitMQ(id, prefix, version string, protocols bool) Broker {
	o := cluster.RabbitMQOptions{Prefix: prefix, Plugins: []string{"rabbitmq_management"}, Config: rabbitMQConfig}
	if protocols {
		o.Plugins, o.Config = append(o.Plugins, "rabbitmq_mqtt", "rabbitmq_stomp"), o.Config+rabbitMQProtocolConfig
	}
	queueType := quorumQueue
	if id == IDClassic {
		queueType = classicQueue
	}
	return rabbitMQ(id, "RabbitMQ "+queueType, version, queueType, o)
}

// RabbitMQStreams is like RabbitMQ, but the broker serves the stream protocol.
func RabbitMQStreams(prefix, version string) Broker {
	o := cluster.RabbitMQOptions{Prefix: prefix, Plugins: []string{"rabbitmq_management", "rabbitmq_stream"}, Config: rabbitMQConfig}
	return rabbitMQ(IDRabbitMQ, "RabbitMQ", version, "stream", o)
}

func rabbitMQ(id, title, version, queueType string, o cluster.RabbitMQOptions) Broker {
	return Broker{ID: id, Title: title, Version: version, Start: func(ctx context.Context, nodes int) (Cluster, error) {
		o.Size, o.Discover = nodes, nodes > 1
		set, err := cluster.RunRabbitMQWith(ctx, o)
		if err != nil {
			return nil, err
		}
		return rabbitMQCluster{amqpCluster{set, queueType}}, nil
	}}
}

type rabbitMQCluster struct{ amqpCluster }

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
