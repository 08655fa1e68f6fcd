package overload

import (
	"context"
	"fmt"
	"net/http"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

// largeCommits returns a load that commits transactions of nearly the maximum size through all nodes at once. The first transaction goes to
// a queue on every node. The remaining transactions go to one queue each.
func largeCommits(name string, _ protocol, bytes int) load {
	const messages, size = 60, 1 << 20
	clients := bytes/(messages*size) + 1
	return load{
		name: name, uses: []string{"transactions", "receiving"},
		prepare: func(ctx context.Context, t *testbed) error {
			copies := len(t.nodes) - 1
			return t.spread(ctx, clients+copies, func(n *cluster.Node, i int) error {
				return declareQueue(ctx, n, numbered(name, i), numbered(name, max(i-copies, 0)))
			})
		},
		run: func(ctx context.Context, t *testbed) error {
			return parallel(ctx, clients, func(ctx context.Context, i int) error {
				return withChannel(ctx, t.nodes[i%len(t.nodes)], "/", func(ch *amqp.Channel) error {
					err := ch.Tx()
					for m := 0; m < messages && err == nil; m++ {
						err = ch.Publish(topicExchange, numbered(name, i), false, false, amqp.Publishing{Body: body(m, size)})
					}
					if err != nil {
						return err
					}
					return ch.TxCommit()
				})
			})
		},
		verify: func(ctx context.Context, t *testbed) error {
			return t.spread(ctx, clients+len(t.nodes)-1, func(n *cluster.Node, i int) error {
				return expectMessages(ctx, n, numbered(name, i), messages, size)
			})
		},
	}
}

// largeShovels returns a load of concurrent shovels. Each moves a few maximum-size messages, and must not create duplicates.
func largeShovels(name string, _ protocol, bytes int) load {
	const messages, size = 2, 16 << 20
	shovels := bytes/(messages*size) + 1
	source := func(i int) string { return numbered(name+"-source", i) }
	return load{
		name: name, uses: []string{"publishing", "delivering", "reading"},
		prepare: func(ctx context.Context, t *testbed) error {
			return t.spread(ctx, shovels, func(n *cluster.Node, i int) error {
				for _, queue := range []string{source(i), numbered(name, i)} {
					if err := declareQueue(ctx, n, queue, queue); err != nil {
						return err
					}
				}
				return fill(ctx, n, source(i), messages, size)
			})
		},
		run: func(ctx context.Context, t *testbed) error {
			return parallel(ctx, shovels, func(ctx context.Context, i int) error {
				to := numbered(name, i)
				definition := fmt.Sprintf(`{"value":{"src-uri":"amqp://","src-queue":%q,"dest-uri":"amqp://","dest-queue":%q}}`, source(i), to)
				if err := t.api(ctx, http.MethodPut, "/parameters/shovel/%2F/"+to, definition, nil); err != nil {
					return err
				}
				return wait.Poll(ctx, pollPeriod, func() error { return expectReady(ctx, t.nodes[1], to, messages) })
			})
		},
		verify: func(ctx context.Context, t *testbed) error {
			return t.spread(ctx, shovels, func(n *cluster.Node, i int) error { return expectMessages(ctx, n, numbered(name, i), messages, size) })
		},
	}
}
