// Package clients lists, counts and closes a node's client connections for the HTTP API, the metrics and other nodes.
package clients

import (
	"context"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/direct"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/wait"
)

// Clients reports on the client connections of the broker core. It reports no clients until startup has created the core.
type Clients struct {
	Broker atomic.Pointer[core.Broker] // nil until the node starts serving clients

	node string
	meta *meta.Meta
}

// New returns the Clients of the named node.
func New(node string, m *meta.Meta) *Clients { return &Clients{node: node, meta: m} }

// List returns the open connections with the given name. An empty name selects all connections.
func (c *Clients) List(name string) []core.Info {
	if l := c.Broker.Load(); l != nil {
		return l.Connections(name)
	}
	return nil
}

// StreamConnections is like List, for the connections of the stream protocol.
func (c *Clients) StreamConnections(name string) []core.StreamConnectionInfo {
	if l := c.Broker.Load(); l != nil {
		return l.StreamConnections(name)
	}
	return nil
}

// Count counts the open connections.
func (c *Clients) Count() int {
	if l := c.Broker.Load(); l != nil {
		return l.Open()
	}
	return 0
}

// Close closes the named client connection, and reports whether it existed.
func (c *Clients) Close(name, reason string) bool {
	l := c.Broker.Load()
	return l != nil && l.Close(name, reason)
}

// UserChannels counts the channels of a user.
func (c *Clients) UserChannels(user string) int {
	if l := c.Broker.Load(); l != nil {
		return l.UserChannels(user)
	}
	return 0
}

// Listing implements management.ClientLister.
func (c *Clients) Listing() core.Listing {
	if l := c.Broker.Load(); l != nil {
		return l.Listing()
	}
	return core.Listing{}
}

var _ management.ClientLister = (*Clients)(nil)

// Open implements management.Dialer. It fails until the node serves clients.
func (c *Clients) Open(ctx context.Context, id *auth.Identity, from, vhost string) (*direct.Client, error) {
	broker := c.Broker.Load()
	if broker == nil {
		return nil, leader.ErrUnavailable
	}
	return direct.New(broker).Open(ctx, id, from, vhost)
}

// Connections describes the open connections with the given name. An empty name selects all connections.
func (c *Clients) Connections(name string, second int64, r *stats.Ranges) (list []management.Connection) {
	for _, i := range c.List(name) {
		list = append(list, management.DescribeConnection(c.node, &i, second, r))
	}
	return list
}

// Owners describes the open connections with the given IDs, in the form that the HTTP API uses for the owner of an exclusive queue.
func (c *Clients) Owners(ids []string) (list []management.Owner) {
	clients := c.Broker.Load()
	if clients == nil {
		return nil
	}
	for _, i := range clients.Owners(ids) {
		list = append(list, management.DescribeOwner(&i))
	}
	return list
}

// Channels describes the channels of the named connection. An empty name selects all connections.
func (c *Clients) Channels(connection string, second int64, r *stats.Ranges) (list []management.Channel) {
	clients := c.Broker.Load()
	if clients == nil {
		return nil
	}
	for _, i := range clients.Channels(connection) {
		list = append(list, management.DescribeChannel(c.node, &i, second, r))
	}
	return list
}

// Sessions lists the sessions of an AMQP 1.0 connection.
func (c *Clients) Sessions(connection string) (list []management.Session) {
	if clients := c.Broker.Load(); clients != nil {
		for _, i := range clients.Sessions(connection) {
			list = append(list, management.DescribeSession(&i))
		}
	}
	return list
}

// Publishers counts the channels that have published to a queue.
func (c *Clients) Publishers(to queue.ID) int {
	if clients := c.Broker.Load(); clients != nil {
		return clients.Publishers(to)
	}
	return 0
}

// PublishersTo describes the channels that have published to the queues.
func (c *Clients) PublishersTo(queues []queue.ID, second int64) (list []management.Publisher) {
	if clients := c.Broker.Load(); clients != nil {
		for _, i := range clients.PublishersTo(queues) {
			list = append(list, management.DescribePublisher(c.node, &i, second))
		}
	}
	return list
}

var _ management.PublisherLister = (*Clients)(nil)

// Consumers describes the consumers of a virtual host, or all consumers if vhost is empty. It omits direct reply-to consumers, because
// their queues are hidden from operators.
func (c *Clients) Consumers(vhost string) (list []management.Consumer) {
	clients := c.Broker.Load()
	if clients == nil {
		return nil
	}
	open := clients.Consumers()
	c.meta.View(func(t *topology.Topology) {
		for _, i := range open {
			q := t.QueueByID(i.Queue)
			if q == nil || topology.IsReplyQueue(q.Name) || (vhost != "" && vhost != q.VHost) {
				continue
			}
			settings := t.Settings(q)
			list = append(list, management.DescribeConsumer(c.node, q, &settings, &i))
		}
	})
	return list
}

// ConnectionMetrics returns the metrics of each connection.
func (c *Clients) ConnectionMetrics() (list []metrics.Connection) {
	for listed := range c.Listing().Connections() {
		i := listed.Describe()
		list = append(list, metrics.Connection{Name: i.Name, VHost: i.VHost, Reads: i.Reads, Writes: i.Writes, Channels: i.Channels})
	}
	return list
}

// ChannelMetrics returns the metrics of each channel.
func (c *Clients) ChannelMetrics() (list []metrics.Channel) {
	l := c.Broker.Load()
	if l == nil {
		return nil
	}
	list = make([]metrics.Channel, 0, l.OpenChannels())
	var pacer wait.Pacer
	for listed := range l.Listing().Channels() {
		pacer.Step()
		i := listed.Describe()
		list = append(list, metrics.Channel{
			Name: i.Name(), VHost: i.Connection.VHost, Consumers: i.Consumers, Unacked: i.Unacked, Unconfirmed: i.Unconfirmed,
			Uncommitted: i.Uncommitted, UncommittedAcks: i.UncommittedAcks, Prefetch: i.Prefetch, SharedPrefetch: i.SharedLimit, Events: i.Messages,
		})
	}
	return list
}
