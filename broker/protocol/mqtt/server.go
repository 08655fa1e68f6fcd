package mqtt

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// Cluster holds a Server's dependencies other than the core.
type Cluster struct {
	Store mqttstate.Store
	// CheckOpen returns the error, if any, with which Store would refuse a session after its current connection has ended. If CheckOpen is
	// nil, limits are checked only after a takeover.
	CheckOpen func(mqttstate.Open) error
	// TakeOver calls Server.Yield on the other nodes and returns false if any call returns false. It applies its own timeout. TakeOver is
	// nil if there are no other nodes.
	TakeOver func(ctx context.Context, vhost, clientID string, rank uint64) bool
	// AwaitRouted calls Server.AwaitRouted on the other nodes, within its own timeout. It returns false if any call returns
	// false. Nil means that there are no other nodes.
	AwaitRouted func(ctx context.Context, vhost string, filters []string, minAge time.Duration) bool
	// CertName selects the user name from a client's certificate. That name is looked up in the mqtt_default_vhosts parameter.
	CertName auth.CertLogin
	// Flows stores QoS 2 steps in the queue groups. It is required if Store can reach cluster level 4.
	Flows mqttstate.FlowStore
	// Retained reads the retained messages for new subscriptions. Nil selects the messages in Store.
	Retained mqttstate.RetainedReader
	// Version is this node's version, for $SYS/broker/version.
	Version string
}

// Server serves the MQTT clients of one node, over any transport.
type Server struct {
	cfg       Config
	broker    *core.Broker
	node      *core.Config
	cluster   Cluster
	converter convert.Converter
	started   time.Time

	clients registry
	feeds   feeds
	queues  socket.Pool[item]

	unrouted unroutedUpdates
	workers  filterWorkers

	open, openWeb               atomic.Int64
	denials, dropLog, replayLog auth.Refusals
}

// New returns a Server. Call Close after its listeners have stopped.
func New(b *core.Broker, cluster Cluster, cfg Config) (*Server, error) {
	if cluster.Store == nil {
		return nil, errors.New("mqtt: Cluster requires a Store")
	}
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, broker: b, node: b.Config(), cluster: cluster, started: time.Now()}
	s.cfg.MaxPacketSize = int(min(uint64(cfg.MaxPacketSize), s.node.MaxMessageBytes))
	s.converter = convert.Converter{Exchange: cfg.Exchange, Sparkplug: cfg.Sparkplug}
	s.feeds.server = s
	if cluster.Retained == nil {
		s.cluster.Retained = mqttstate.StateReader{Store: cluster.Store, Now: s.node.Clock.Now}
	}
	for _, label := range protocolLabels {
		s.node.Stats.ForProtocol(label)
	}
	cluster.Store.Watch(s.clients.evict)
	return s, nil
}

// Serve serves one client until its connection or ctx ends. It is a listener.Handler.
func (s *Server) Serve(ctx context.Context, nc *listener.Conn) { newConn(s, nc).serve(ctx) }

// Close deletes the queues that feed this node's QoS 0 subscriptions.
func (s *Server) Close() { s.feeds.close() }

// admit counts a connection against the connection limit for its transport.
func (s *Server) admit(webSocket bool) (count *atomic.Int64, err error) {
	count, limit, key := &s.open, s.cfg.MaxConnections, "mqtt.max_connections"
	if webSocket {
		count, limit, key = &s.openWeb, s.cfg.MaxWebConnections, "web_mqtt.max_connections"
	}
	if n := count.Add(1); limit > 0 && n > int64(limit) {
		count.Add(-1)
		return nil, errcode.ConnectionLimit.Wrap(packet.Errorf(packet.QuotaExceeded, "this node has reached its limit of %d connections (%s)", limit, key))
	}
	return count, nil
}

// checkLength fails with the given reason code if the key of a topic or filter needs a higher cluster level.
func (s *Server) checkLength(key string, reason packet.Reason) error {
	if len(key) <= topicfilter.MaxLength {
		return nil
	}
	var err error
	s.node.Definitions.View(func(t *topology.Topology) { err = mqttstate.CheckTopicLength(len(key), t.Level()) })
	if err != nil {
		return packet.Errorf(reason, "%v", err)
	}
	return nil
}

// findQueue looks up a queue in this node's copy of the definitions. It returns nil if the queue is not found.
func (s *Server) findQueue(vhost, name string) (q *topology.Queue) {
	s.node.Definitions.View(func(t *topology.Topology) { q = t.LiveQueue(vhost, name) })
	return q
}

// change applies a command, such as a declare or bind, to the definitions without checking permissions.
func (s *Server) change(ctx context.Context, command topology.Command) (topology.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, s.node.CallTimeout)
	defer cancel()
	return s.node.Definitions.Apply(ctx, command)
}

// deleteQueue deletes a queue even if it is exclusive or has no leader.
func (s *Server) deleteQueue(ctx context.Context, q *topology.Queue) error {
	_, err := s.change(ctx, topology.DeleteQueue{VHost: q.VHost, Name: q.Name, ID: q.ID})
	return err
}
