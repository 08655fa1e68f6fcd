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

// Log is where a node's lines go, as operators see it. It is logs.Logs.
type Log interface {
	// SetLevel changes how much is logged; it refuses what is no level.
	SetLevel(name string) error
	// Reopen begins the log's file, if there is one, anew, for who has moved it away.
	Reopen() error
	// Recent returns the newest lines, at most so many, of those after the first ones, and how many
	// there ever were.
	Recent(after uint64, most int) (lines []string, ever uint64)
	// Places are files, "<stdout>", "<syslog>" and "<exchange>".
	Places() []string
	// Published are lines to publish to topology.LogExchange; nil: there are none.
	Published() <-chan logs.Line
}

// logExchangeLook is how often a node looks whether the exchange of the log is there.
const logExchangeLook = 5 * time.Second

// publishLog publishes the log until ctx ends, as RabbitMQ does: to a topic exchange of the first virtual host,
// with a line's level as its routing key. A line that finds no queue, or no room on the way to it, is gone.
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

// makeLogExchange declares it where it is missing. Its virtual host may come late, and go and come again.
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

// atOnce has ended: who publishes with it does not wait for room.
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
	if err != nil { // a name that is too long for a header
		return
	}
	m := queue.Message{Exchange: topology.LogExchange, RoutingKey: line.Level, Properties: properties, Body: line.Text, TTL: queue.NoTTL}
	_ = n.edge.Publish(atOnce, deadletter.Queues(n.routes, vhost, m.Exchange, &m), &m, confirm.Receipt{MayFail: true}) // a line about it would be the next that has no room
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
