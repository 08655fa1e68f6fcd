// Package links runs a node's shovels and federation links.
package links

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/inprocess"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/revert"
)

// Config holds the settings and dependencies of the links.
type Config struct {
	ClusterName        string
	PredeclaredShovels bool
	Dial               func(ctx context.Context, addr string) (net.Conn, error)
	TLS                *amqpclient.Certificates
	Local              *inprocess.Listener // connects to this node; used for URIs without a host
	Meta               *meta.Meta
	View               *view.View
	Edge               *edge.Edge
	Clock              *cluster.Clock
	Events             events.Publisher
	Memory             *budget.Budget
	Closed             func() string // see worker.Config
	Reverts            *revert.Record
	Logger             *slog.Logger
}

// Links holds the supervisor of shovels and federation links. Its metrics and admin methods may be called before Open.
type Links struct {
	supervisor atomic.Pointer[worker.Supervisor]
}

// Open creates the supervisor, which the caller must run.
func (l *Links) Open(cfg Config) *worker.Supervisor {
	client := amqpclient.Config{
		Dialer:       amqpclient.DialFunc(func(ctx context.Context, _, address string) (net.Conn, error) { return cfg.Dial(ctx, address) }),
		Local:        cfg.Local,
		Memory:       cfg.Memory,
		Certificates: cfg.TLS,
	}
	shovels := &shovel.Provider{
		Client: client, Predeclared: cfg.PredeclaredShovels, Level: cfg.Meta.Level, Clock: cfg.Clock.Now, Reverts: cfg.Reverts,
		ClusterName: func() string { return cfg.View.ClusterName(cfg.ClusterName) },
	}
	federated := federation.NewProvider(federation.Config{
		Client: client, View: cfg.Meta.View, ClusterName: cfg.ClusterName, AwaitDemand: cfg.Edge.AwaitDemand, Reverts: cfg.Reverts,
	})
	cfg.Meta.Watch(federated.Apply)
	self := cfg.View.Self()
	l.supervisor.Store(worker.New(worker.Config{
		Self:      workerstate.Process{Node: self.Node, Epoch: self.Epoch},
		Providers: map[worker.Kind]worker.Provider{worker.Shovel: shovels, worker.Federation: federated},
		NodeName:  func(serverID string) string { return serverID[:max(0, strings.LastIndexByte(serverID, '@'))] },
		Store:     cfg.Meta.Workers(), Definitions: cfg.Meta, Events: cfg.Events, Closed: cfg.Closed, Logger: cfg.Logger,
	}))
	return l.Supervisor()
}

// Supervisor returns the supervisor, or nil before Open.
func (l *Links) Supervisor() *worker.Supervisor { return l.supervisor.Load() }

// Collect adds the metrics of the links.
func (l *Links) Collect(f *metrics.Families) {
	if s := l.Supervisor(); s != nil {
		s.AddMetrics(f)
	}
}

// workerDrainWait is the time limit for moving shovels and federation links off a draining node.
const workerDrainWait = 3 * time.Second

// AwaitMoved waits for a drained node's shovels and federation links to finish forwarding their in-flight messages. Call it before closing
// the links' connections to this node, or the in-flight messages would be forwarded twice.
func (l *Links) AwaitMoved(ctx context.Context) {
	if workers := l.Supervisor(); workers != nil {
		ctx, cancel := context.WithTimeout(ctx, workerDrainWait)
		defer cancel()
		workers.AwaitEmpty(ctx)
	}
}
