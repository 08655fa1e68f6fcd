package cluster

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
)

// LimitDisk sets how much of its disk the node wants free, as rabbitmqctl
// set_disk_free_limit does; with more than there is, the node is short of disk at once.
func (n *Node) LimitDisk(ctx context.Context, limit string) error {
	if filepath.Base(n.argv[0]) == "rabbitmq-server" {
		return n.rabbitmqctl(ctx, "set_disk_free_limit", limit)
	}
	return n.limit(ctx, "disk", limit)
}

// LimitMemory sets beyond which part of its memory publishers to a node of Warren wait, as
// rabbitmqctl set_vm_memory_high_watermark does.
func (n *Node) LimitMemory(ctx context.Context, watermark string) error {
	return n.limit(ctx, "memory", watermark)
}

// FreeMemory is warrenctl force_gc: the node gives back what it can do without, and it waits for that.
func (n *Node) FreeMemory(ctx context.Context) error {
	return n.call(ctx, http.MethodPost, "/api/warren/nodes/"+url.PathEscape(n.Name)+"/collection", "", nil)
}

// LimitVHost sets one limit of a virtual host.
func (n *Node) LimitVHost(ctx context.Context, vhost, name string, value int64) error {
	return n.call(ctx, http.MethodPut, "/api/vhost-limits/"+url.PathEscape(vhost)+"/"+name, fmt.Sprintf(`{"value":%d}`, value), nil)
}

func (n *Node) limit(ctx context.Context, resource, value string) error {
	return n.call(ctx, http.MethodPut, "/api/warren/nodes/"+url.PathEscape(n.Name)+"/limits/"+resource, fmt.Sprintf(`{"value":%q}`, value), nil)
}

// rabbitmqctl runs one of its commands at a node of RabbitMQ.
func (n *Node) rabbitmqctl(ctx context.Context, args ...string) error {
	return RabbitMQCtl(ctx, n.Name, n.env, args...)
}
