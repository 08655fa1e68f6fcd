package cluster

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
)

// LimitDisk sets the free disk space limit, like rabbitmqctl set_disk_free_limit. A limit above the free space raises
// the disk alarm immediately.
func (n *Node) LimitDisk(ctx context.Context, limit string) error {
	if filepath.Base(n.argv[0]) == "rabbitmq-server" {
		return n.rabbitmqctl(ctx, "set_disk_free_limit", limit)
	}
	return n.limit(ctx, "disk", limit)
}

// LimitMemory sets a Warren node's memory high watermark, like rabbitmqctl set_vm_memory_high_watermark.
func (n *Node) LimitMemory(ctx context.Context, watermark string) error {
	return n.limit(ctx, "memory", watermark)
}

// FreeMemory makes the node release unused memory, like warrenctl force_gc. It returns when the node has finished.
func (n *Node) FreeMemory(ctx context.Context) error {
	return n.call(ctx, http.MethodPost, "/api/warren/nodes/"+url.PathEscape(n.Name)+"/collection", "", nil)
}

// Rebalance spreads the queue leaders over the nodes, including nodes that have failed repeatedly.
func (n *Node) Rebalance(ctx context.Context) error {
	return n.call(ctx, http.MethodPost, "/api/rebalance/queues", "", nil)
}

// LimitVHost sets one limit of a virtual host.
func (n *Node) LimitVHost(ctx context.Context, vhost, name string, value int64) error {
	return n.call(ctx, http.MethodPut, "/api/vhost-limits/"+url.PathEscape(vhost)+"/"+name, fmt.Sprintf(`{"value":%d}`, value), nil)
}

func (n *Node) limit(ctx context.Context, resource, value string) error {
	return n.call(ctx, http.MethodPut, "/api/warren/nodes/"+url.PathEscape(n.Name)+"/limits/"+resource, fmt.Sprintf(`{"value":%q}`, value), nil)
}

// rabbitmqctl runs a command against a RabbitMQ node.
func (n *Node) rabbitmqctl(ctx context.Context, args ...string) error {
	return RabbitMQCtl(ctx, n.Name, n.env, args...)
}
