package node

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/logs"
)

// Log lets operators read and control a node's log. logs.Logs implements it.
type Log interface {
	// SetLevel changes the log level. It rejects an unknown name.
	SetLevel(name string) error
	// Reopen reopens the log file, if any, after external rotation.
	Reopen() error
	// Recent returns the newest lines, skipping the first `after` lines ever written and returning no more than `most`.
	// It also returns the total number of lines written.
	Recent(after uint64, most int) (lines []string, ever uint64)
	// Places lists the log's destinations: file names, "<stdout>", "<syslog>" and "<exchange>".
	Places() []string
	// Published returns the lines for topology.LogExchange, or nil if that output is disabled.
	Published() <-chan logs.Line
}

// logExchangeLook is how often a node checks that the log exchange exists.
const logExchangeLook = 5 * time.Second

// publishLog publishes log lines until ctx ends. As in RabbitMQ, they go to a topic exchange in the default virtual
// host, with the level as the routing key. A line is dropped if it is unroutable or would have to wait.
func (n *Node) publishLog(ctx context.Context) error {
	vhost := n.cfg.First.vhost().Name
	look := time.NewTicker(logExchangeLook)
	defer look.Stop()
	n.makeLogExchange(ctx, vhost)
	for {
		select {
		case <-look.C:
			n.makeLogExchange(ctx, vhost)
		case line := <-n.cfg.Log.Published():
			n.publishLine(vhost, &line)
		case <-ctx.Done():
			return nil
		}
	}
}

// makeLogExchange declares the exchange if it is missing. Its virtual host may be created late, or be deleted and
// re-created.
func (n *Node) makeLogExchange(ctx context.Context, vhost string) {
	missing := false
	n.meta.View(func(t *topology.Topology) {
		missing = t.VHost(vhost) != nil && t.Exchange(vhost, topology.LogExchange) == nil
	})
	if !missing {
		return
	}
	if _, err := n.definitions.Apply(ctx, topology.DeclareExchange{Exchange: topology.NewLogExchange(vhost)}); err != nil && ctx.Err() == nil {
		n.logger.Debug("cannot declare the log exchange; will retry", "error", err)
	}
}

// atOnce is a canceled context, so a publish that uses it never waits for buffer space.
var atOnce = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

func (n *Node) publishLine(vhost string, line *logs.Line) {
	p := wire.Properties{
		Present: wire.HasContentType | wire.HasTimestamp | wire.HasHeaders, ContentType: "text/plain", Timestamp: line.At, Headers: map[string]any{"node": n.cfg.Name},
	}
	if line.JSON {
		p.ContentType = "application/json"
	}
	properties, err := p.Append(nil)
	if err != nil { // the node name is too long for a header
		return
	}
	m := queue.Message{Exchange: topology.LogExchange, RoutingKey: line.Level, Properties: properties, Body: line.Text, TTL: queue.NoTTL}
	_ = n.edge.Publish(atOnce, deadletter.Queues(n.routes, vhost, m.Exchange, &m), &m, confirm.Receipt{MayFail: true})
}

func (n *Node) logPlaces() []string {
	if n.cfg.Log == nil {
		return nil
	}
	return n.cfg.Log.Places()
}

// Log returns the newest lines of the node's log.
func (l local) Log(after uint64, most int) (lines []string, ever uint64) {
	if l.n.cfg.Log == nil {
		return nil, 0
	}
	return l.n.cfg.Log.Recent(after, most)
}
