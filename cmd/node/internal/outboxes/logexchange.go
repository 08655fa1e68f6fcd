package outboxes

import (
	"context"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/logs"
)

// LogExchange publishes a node's log to amq.rabbitmq.log.
type LogExchange struct {
	Name        string // the node's name
	VHost       string
	Lines       func() <-chan logs.Line
	Closed      func() bool // reports whether the cluster refuses changes
	Meta        *meta.Meta
	Definitions *cluster.Definitions
	Routes      *routing.Table
	Edge        *edge.Edge
	Logger      *slog.Logger
}

// logExchangeCheck is how often a node checks that the log exchange exists.
const logExchangeCheck = 5 * time.Second

// Run publishes log lines until ctx ends. As in RabbitMQ, the lines go to a topic exchange in the default virtual host, with the log level
// as the routing key. A line is dropped if it is unroutable or if publishing would block.
func (l LogExchange) Run(ctx context.Context) error {
	ticks := time.Tick(logExchangeCheck)
	l.declare(ctx)
	for {
		select {
		case <-ticks:
			l.declare(ctx)
		case line := <-l.Lines():
			l.publish(&line)
		case <-ctx.Done():
			return nil
		}
	}
}

// declare declares the log exchange if it is missing, as it is after its virtual host has been created late or re-created.
func (l LogExchange) declare(ctx context.Context) {
	missing := false
	l.Meta.View(func(t *topology.Topology) {
		missing = t.VHost(l.VHost) != nil && t.Exchange(l.VHost, topology.LogExchange) == nil
	})
	if !missing || l.Closed() {
		return
	}
	if _, err := l.Definitions.Apply(ctx, topology.DeclareExchange{Exchange: topology.NewLogExchange(l.VHost)}); err != nil && ctx.Err() == nil {
		l.Logger.Debug("cannot declare the log exchange; will retry", "error", err)
	}
}

// noWait is an already canceled context. A publish with this context never waits for buffer space.
var noWait = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

func (l LogExchange) publish(line *logs.Line) {
	if l.Closed() {
		return
	}
	p := wire.Properties{
		Present: wire.HasContentType | wire.HasTimestamp | wire.HasHeaders, ContentType: "text/plain",
		Timestamp: line.At, Headers: map[string]any{"node": l.Name},
	}
	if line.JSON {
		p.ContentType = "application/json"
	}
	properties, err := p.Append(nil)
	if err != nil { // the node name is too long for a header
		return
	}
	m := queue.Message{Exchange: topology.LogExchange, RoutingKey: line.Level, Properties: properties, Body: line.Text, TTL: queue.NoTTL}
	// Ignore the error: logging it would produce another log line that also fails to publish.
	_ = l.Edge.Publish(noWait, deadletter.Queues(l.Routes, l.VHost, m.Exchange, &m), &m, confirm.Receipt{MayFail: true})
}
