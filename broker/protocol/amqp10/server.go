package amqp10

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/wire10"
)

// protocolLabel names AMQP 1.0 in metrics and login counters.
const protocolLabel = "amqp10"

// Server serves AMQP 1.0 clients over TCP, TLS and WebSocket.
type Server struct {
	broker   *core.Broker
	cfg      Config
	queues   socket.Pool[output]
	held     nodeBacklog
	watchers queueWatchers
}

// New returns a Server. It starts nothing.
func New(b *core.Broker, cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	b.Config().Stats.ForProtocol(protocolLabel) // export the protocol's metrics as zeros before the first client connects
	return &Server{broker: b, cfg: cfg.withDefaults()}, nil
}

// Serve serves one client until its connection ends. The last argument holds the bytes already read from nc during protocol detection, and
// Serve takes ownership of it. When ctx is done, the client is notified of the shutdown.
func (s *Server) Serve(ctx context.Context, nc *listener.Conn, received []byte) {
	newConn(s, nc, received).serve(ctx)
}

// Config holds the protocol settings. A zero field selects the default given in its comment.
type Config struct {
	// Properties sent in the server's open frame. Clients enable features based on Product and Version.
	Product     string // default "RabbitMQ"
	Version     string // default "4.2.0"
	Information string // default "Warren"
	ClusterName string // the container ID until an operator names the cluster; default "warren"

	DefaultVHost    string        // used if the hostname lacks the prefix "vhost:"; default "/"
	FrameMax        uint32        // default 131072
	InitialFrameMax uint32        // maximum frame size before the open frame; default 8192
	Heartbeat       time.Duration // twice the announced idle timeout; default 60 s; negative: none
	MaxSessions     int           // per connection; default 64
	MaxLinks        int           // per session; default 256
	LinkCredit      uint32        // per publishing link; default 1024
	ForbidAddressV1 bool
	MaxQueues       uint64 // cluster-wide, as in topology.Limits; 0: no limit

	// ClaimContainer reserves a container ID cluster-wide until release is called. If ClaimContainer is nil, the server does not offer the
	// sole-connection-for-container capability.
	ClaimContainer func(ctx context.Context, vhost, id string) (release func(), ok bool)
}

func (c Config) withDefaults() Config {
	c.Product = cmp.Or(c.Product, "RabbitMQ")
	c.Version = cmp.Or(c.Version, "4.2.0")
	c.Information = cmp.Or(c.Information, "Warren")
	c.ClusterName = cmp.Or(c.ClusterName, "warren")
	c.DefaultVHost = cmp.Or(c.DefaultVHost, "/")
	c.FrameMax = cmp.Or(c.FrameMax, 131072)
	c.InitialFrameMax = cmp.Or(c.InitialFrameMax, 8192)
	c.Heartbeat = cmp.Or(c.Heartbeat, 60*time.Second)
	c.MaxSessions = cmp.Or(c.MaxSessions, 64)
	c.MaxLinks = cmp.Or(c.MaxLinks, 256)
	c.LinkCredit = cmp.Or(c.LinkCredit, 1024)
	return c
}

// Validate reports invalid settings.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	check := func(name string, value, least, most int64) {
		if value < least || value > most {
			errs = append(errs, fmt.Errorf("AMQP 1.0: %s %d is not in %d..%d", name, value, least, most))
		}
	}
	check("frame max", int64(c.FrameMax), wire10.MinMaxFrameSize, 64<<20)
	check("initial frame max", int64(c.InitialFrameMax), wire10.MinMaxFrameSize, 64<<20)
	check("session limit", int64(c.MaxSessions), 1, math.MaxUint16)
	check("link limit", int64(c.MaxLinks), 1, math.MaxUint32)
	check("link credit", int64(c.LinkCredit), 1, 1<<20)
	return errors.Join(errs...)
}
