package overload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"

	"github.com/warrenmq/warren/test/cluster"
)

const (
	topicExchange = "amq.topic"
	backlogTopic  = "backlog"

	largeBody       = 4_000_000 // just fits in a STOMP frame
	stalledBody     = 12 << 20  // larger than the kernel's socket buffers
	transactionBody = 100_000   // fits in one AMQP frame
	smallBody       = 16

	// unackedRecordBytes is a low estimate of a node's memory for one unacknowledged message.
	unackedRecordBytes = 48
	unackedPerQueue    = 200_000
)

// protocol is the client side of one protocol. Each function logs in on a new connection.
type protocol struct {
	name    string
	address func(*cluster.Node) string
	// createQueue creates the queue for a client ID and binds the queue to a topic. The subscribe function consumes from this queue.
	createQueue func(ctx context.Context, n *cluster.Node, id, topic string) (queue string, err error)
	// subscribe starts a consumer with the highest prefetch, and reads no deliveries.
	subscribe func(conn net.Conn, id string) error
	// publish sends one message and waits for its confirm.
	publish func(ctx context.Context, conn net.Conn, topic string, body []byte) error
	// transact sends count messages in a transaction, and leaves the transaction open.
	transact func(conn net.Conn, topic string, count int) error
	// define creates objects of one kind. It stops when no attempts remain or the protocol requires a new connection.
	define func(conn net.Conn, kind objectKind, a *attempts) error
}

func createPlainQueue(ctx context.Context, n *cluster.Node, id, topic string) (string, error) {
	return id, declareQueue(ctx, n, id, topic)
}

// misuse is a client behavior that ties up a node's memory.
type misuse struct {
	name      string
	load      func(name string, p protocol, bytes int) load
	protocols []protocol
}

func (m misuse) nameFor(p protocol) string { return m.name + "-" + p.name }

func misuses() []misuse {
	all := []protocol{amqp091, amqp10, stomp, mqtt}
	withoutMQTT := all[:3] // MQTT has no transactions, and mqtt.prefetch caps unacknowledged deliveries
	return []misuse{
		{"stalled", stalledConsumers, all},
		{"publishers", largePublishers, all},
		{"partial", partialMessages, all},
		{"transactions", openTransactions, withoutMQTT},
		{"commits", largeCommits, all[:1]}, // all protocols share the commit path
		{"shovels", largeShovels, all[:1]},
		{"unacked", unackedDeliveries, withoutMQTT},
		{"bindings", bindings.load, []protocol{amqp091, amqp10}},
		{"queues", queues.load, []protocol{amqp091, amqp10}},
		{"sessions", sessions.load, []protocol{stomp, mqtt}},
	}
}

// load is one misuse over one protocol.
type load struct {
	name  string
	uses  []string // memory budget categories; the load must exhaust one of them
	holds bool     // if true, run() never finishes by itself and holds memory until canceled
	// needsBacklog requests unackedPerQueue messages on backlogTopic. They are published once, after all loads are prepared.
	needsBacklog bool

	prepare, run, verify func(context.Context, *testbed) error
}

// hold keeps misbehaving clients connected until ctx ends. The node is allowed to disconnect them, so client errors are printed but not
// returned.
func (t *testbed) hold(ctx context.Context, p protocol, clients int, act func(conn net.Conn, i int) error) error {
	var failed atomic.Int32
	var example error
	err := parallel(ctx, clients, func(ctx context.Context, i int) error {
		return withSocket(ctx, p.address(t.nodes[0]), func(conn net.Conn) error {
			if err := act(conn, i); err != nil && ctx.Err() == nil {
				if failed.Add(1) == 1 {
					example = err
				}
			}
			<-ctx.Done()
			return nil
		})
	})
	if example != nil {
		t.printf("  %d of %d misbehaving %s clients got an error, such as: %v", failed.Load(), clients, p.name, example)
	}
	return err
}

// spread calls do() for each i in [0, count). It divides the calls among the nodes. Calls for different nodes run concurrently.
func (t *testbed) spread(ctx context.Context, count int, do func(n *cluster.Node, i int) error) error {
	return parallel(ctx, len(t.nodes), func(_ context.Context, first int) (err error) {
		for i := first; i < count && err == nil; i += len(t.nodes) {
			err = do(t.nodes[first], i)
		}
		return err
	})
}

func numbered(name string, i int) string { return fmt.Sprint(name, "-", i) }

// stalledConsumers returns a load of consumers that never read from their sockets. Each consumer's queue holds one large message.
func stalledConsumers(name string, p protocol, bytes int) load {
	queues := make([]string, bytes/stalledBody+1)
	return load{
		name: name, uses: []string{"delivering", "reading"}, holds: true,
		prepare: func(ctx context.Context, t *testbed) error {
			return t.spread(ctx, len(queues), func(n *cluster.Node, i int) (err error) {
				id := numbered(name, i)
				if queues[i], err = p.createQueue(ctx, n, id, id); err != nil {
					return err
				}
				return fill(ctx, n, id, 1, stalledBody)
			})
		},
		run: func(ctx context.Context, t *testbed) error {
			return t.hold(ctx, p, len(queues), func(conn net.Conn, i int) error { return p.subscribe(conn, numbered(name, i)) })
		},
		verify: func(ctx context.Context, t *testbed) error {
			return t.spread(ctx, len(queues), func(n *cluster.Node, i int) error { return expectMessages(ctx, n, queues[i], 1, stalledBody) })
		},
	}
}

// unackedDeliveries returns a load of consumers that never acknowledge. They receive small messages and finally disconnect, which requeues
// the messages. Each queue alternates between two consumers, so that the node cannot compress the delivery records into ranges.
func unackedDeliveries(name string, p protocol, bytes int) load {
	queues := bytes/unackedRecordBytes/unackedPerQueue + 1
	return load{
		name: name, uses: []string{"unacked"}, holds: true, needsBacklog: true,
		prepare: func(ctx context.Context, t *testbed) error {
			return t.spread(ctx, queues, func(n *cluster.Node, i int) error { return declareQueue(ctx, n, numbered(name, i), backlogTopic) })
		},
		run: func(ctx context.Context, t *testbed) error {
			return t.hold(ctx, p, 2*queues, func(conn net.Conn, i int) error {
				if err := p.subscribe(conn, numbered(name, i/2)); err != nil {
					return err
				}
				_, err := io.Copy(io.Discard, conn)
				return errors.Join(net.ErrClosed, err)
			})
		},
		verify: func(ctx context.Context, t *testbed) error {
			return t.spread(ctx, queues, func(n *cluster.Node, i int) error {
				if i < len(t.nodes) { // reading all queues would take minutes, so for most queues check only the message count
					return expectMessages(ctx, n, numbered(name, i), unackedPerQueue, smallBody)
				}
				return expectReady(ctx, n, numbered(name, i), unackedPerQueue)
			})
		},
	}
}

// inbound returns a publishing load. The caller must set its run function. At the end, the load's queue must hold `stored` large messages.
func inbound(name string, stored int, uses ...string) load {
	return load{
		name: name, uses: uses, holds: stored == 0,
		prepare: func(ctx context.Context, t *testbed) error { return declareQueue(ctx, t.nodes[1], name, name) },
		verify: func(ctx context.Context, t *testbed) error {
			return expectMessages(ctx, t.nodes[1], name, stored, largeBody)
		},
	}
}

// largePublishers returns a load of concurrent publishers that send one large message each. The publishers are well-behaved, so every
// message must be confirmed.
func largePublishers(name string, p protocol, bytes int) load {
	clients := bytes/largeBody + 1
	l := inbound(name, clients, "receiving", "publishing")
	messages := make([][]byte, clients) // built in advance, because the clients share the nodes' CPU
	for i := range messages {
		messages[i] = body(i, largeBody)
	}
	l.run = func(ctx context.Context, t *testbed) error {
		return parallel(ctx, clients, func(ctx context.Context, i int) error {
			return withSocket(ctx, p.address(t.nodes[0]), func(conn net.Conn) error { return p.publish(ctx, conn, name, messages[i]) })
		})
	}
	return l
}

// partialMessages send all but the end of a large message.
func partialMessages(name string, p protocol, bytes int) load {
	l := inbound(name, 0, "receiving")
	l.run = func(ctx context.Context, t *testbed) error {
		message := body(0, largeBody)
		return t.hold(ctx, p, bytes/largeBody+1, func(conn net.Conn, _ int) error {
			return p.publish(ctx, &truncatedConn{conn, largeBody}, name, message) // the limit includes login and framing, so the body is cut off
		})
	}
	return l
}

// truncatedConn sends a limited number of bytes and silently discards all further writes.
type truncatedConn struct {
	net.Conn
	remaining int
}

func (c *truncatedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b[:min(len(b), c.remaining)])
	c.remaining -= n
	if err != nil {
		return n, err
	}
	return len(b), nil
}

// openTransactions publish in transactions that they never commit.
func openTransactions(name string, p protocol, bytes int) load {
	const messages = 50
	l := inbound(name, 0, "transactions")
	l.run = func(ctx context.Context, t *testbed) error {
		return t.hold(ctx, p, bytes/(messages*transactionBody)+1, func(conn net.Conn, _ int) error { return p.transact(conn, name, messages) })
	}
	return l
}
