// Package connection preserves the old API of the AMQP 0-9-1 server. New code uses three other packages: broker/core for broker logic,
// broker/listener for sockets, and broker/protocol/amqp091 for the protocol.
package connection

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/amqp091"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// Deprecated: Use the types of the same names in broker/core.
type (
	Admission     = core.Admission
	Alarms        = core.Alarms
	Authenticator = core.Authenticator
	ChannelInfo   = core.ChannelInfo
	ConsumerInfo  = core.ConsumerInfo
	Definitions   = core.Definitions
	Deliveries    = core.Deliveries
	Info          = core.Info
	Publisher     = core.Publisher
	Queues        = core.Queues
	Subscription  = core.Subscription
)

// ProxyProtocol is convertible to listener.ProxyProtocol. It is a distinct type because an alias would change cmd/node's released API.
type ProxyProtocol listener.ProxyProtocol

// CheckBinding checks the permissions for a binding.
//
// Deprecated: Use core.CheckBinding.
func CheckBinding(id *auth.Identity, view func(func(*topology.Topology)), b *topology.Binding) error {
	return core.CheckBinding(id, view, b)
}

// Config combines the configurations of the three packages.
//
// Deprecated: Use core.Config, listener.Config, listener.Endpoint and amqp091.Config, which document the fields.
type Config struct {
	Publisher         Publisher
	Definitions       Definitions
	Queues            Queues
	Authenticator     Authenticator
	Routes            *routing.Table
	Alarms            Alarms
	Admission         Admission
	Stats             *stats.Node
	ChannelsElsewhere func(ctx context.Context, user string) int
	Changed           func(*Info, topology.Change)
	Logger            *slog.Logger
	TLS               *tls.Config
	TLSListen         net.Listener
	Proxy             ProxyProtocol

	Product, Version, Platform, Information, ClusterName, Node string

	Heartbeat, HandshakeTimeout, TLSTimeout, LoginPenalty, CloseTimeout time.Duration
	ShutdownTimeout, WriteTimeout, CallTimeout, ConsumerTimeout         time.Duration

	MaxConnections, MaxHandshakes, MaxHandshakesPerAddress, MaxChannels, MaxConsumers, Prefetch int

	ChannelMax                                    uint16
	FrameMax, InitialFrameMax                     uint32
	MaxMessageBytes, AssemblyBytes, AssemblyTotal uint64
	DeliveryWindow, DeliveryBudget                int64
	Unsampled, RelaxedRedeclare, ReviseQueues     bool
}

func (c Config) split() (core.Config, listener.Config, amqp091.Config) {
	protocol := amqp091.Config{
		Product: c.Product, Version: c.Version, Platform: c.Platform, Information: c.Information, ClusterName: c.ClusterName,
		ChannelMax: c.ChannelMax, FrameMax: c.FrameMax, InitialFrameMax: c.InitialFrameMax, Heartbeat: c.Heartbeat, Prefetch: c.Prefetch,
		CloseTimeout: c.CloseTimeout, ShutdownTimeout: c.ShutdownTimeout,
	}
	sockets := listener.Config{
		HandshakeTimeout: c.HandshakeTimeout, TLSTimeout: c.TLSTimeout, MaxConnections: c.MaxConnections,
		MaxHandshakes: c.MaxHandshakes, MaxHandshakesPerAddress: c.MaxHandshakesPerAddress, Stats: c.Stats, Logger: c.Logger,
	}
	return core.Config{
		Publisher: c.Publisher, Definitions: c.Definitions, Queues: c.Queues, Authenticator: c.Authenticator, Routes: c.Routes,
		Alarms: c.Alarms, Admission: c.Admission, Stats: c.Stats, Logger: c.Logger, ChannelsElsewhere: c.ChannelsElsewhere, Changed: c.Changed, Node: c.Node,
		LoginPenalty: c.LoginPenalty, WriteTimeout: c.WriteTimeout, CallTimeout: c.CallTimeout, ConsumerTimeout: c.ConsumerTimeout,
		MaxConnections: c.MaxConnections, MaxChannels: c.MaxChannels, MaxConsumers: c.MaxConsumers,
		MaxMessageBytes: c.MaxMessageBytes, MaxPropertyBytes: protocol.MaxPropertyBytes(), AssemblyBytes: c.AssemblyBytes, AssemblyTotal: c.AssemblyTotal,
		DeliveryWindow: c.DeliveryWindow, DeliveryBudget: c.DeliveryBudget, RelaxedRedeclare: c.RelaxedRedeclare, ReviseQueues: c.ReviseQueues,
		Unsampled: c.Unsampled,
	}, sockets, protocol
}

// Validate reports missing dependencies and invalid limits.
func (c Config) Validate() error {
	rules, sockets, protocol := c.split()
	err := errors.Join(rules.Validate(), sockets.Validate(), protocol.Validate())
	if (c.TLS == nil) != (c.TLSListen == nil) {
		err = errors.Join(err, errors.New("TLS and its listener go together"))
	}
	return err
}

// Listener is a broker that serves only AMQP 0-9-1.
//
// Deprecated: Use core.Broker, listener.Server and amqp091.Server.
type Listener struct {
	*core.Broker
	sockets   *listener.Server
	protocol  *amqp091.Server
	endpoints []listener.Endpoint
}

// NewListener returns a Listener that takes over ln.
//
// Deprecated: Use core.New, listener.NewServer and amqp091.New.
func NewListener(ln net.Listener, cfg Config) (l *Listener, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	l = &Listener{endpoints: []listener.Endpoint{{Listener: ln, Proxy: listener.ProxyProtocol(cfg.Proxy)}}}
	if cfg.TLS != nil {
		l.endpoints = append(l.endpoints, listener.Endpoint{Listener: cfg.TLSListen, TLS: cfg.TLS, Proxy: listener.ProxyProtocol(cfg.Proxy)})
	}
	rules, sockets, protocol := cfg.split()
	if l.Broker, err = core.New(rules); err != nil {
		return nil, err
	}
	if l.sockets, err = listener.NewServer(sockets); err != nil {
		return nil, err
	}
	l.protocol, err = amqp091.New(l.Broker, protocol)
	return l, err
}

// Addr returns the address that clients connect to.
func (l *Listener) Addr() net.Addr { return l.endpoints[0].Listener.Addr() }

// Run serves clients until ctx ends.
func (l *Listener) Run(ctx context.Context) error {
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	stopped := make(chan error)
	go func() { stopped <- l.Broker.Run(background) }()
	err := l.sockets.Serve(ctx, l.protocol.Serve, l.endpoints...)
	stop()
	return errors.Join(err, <-stopped)
}
