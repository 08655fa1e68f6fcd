//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/script"
)

// The browser searches through one node for messages that a client of the other node has published and holds.
func TestFindingAMessageInABrowser(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root, err := cluster.Root()
	must(err)
	nodes := live.Start(t, node.Config{}, "n1", "n2")
	conn, err := amqp.DialConfig("amqp://guest:guest@"+nodes[1].AMQP, amqp.Config{Properties: amqp.Table{"connection_name": "<b>billing</b>"}})
	must(err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(err)
	must(ch.Confirm(false))
	must(ch.Qos(1, 0, false))
	publish := func(queue string, headers amqp.Table) {
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{MessageId: "order-17", Headers: headers})
		must(err)
		confirm.Wait()
	}
	for name, arguments := range map[string]amqp.Table{
		"orders":   nil,
		"brief":    {"x-message-ttl": 1},
		"audit":    {"x-queue-type": "stream"},
		"retrying": {"x-queue-type": "quorum", "x-delayed-retry-type": "all", "x-delayed-retry-min": 3_600_000},
		"blocked": {
			"x-queue-type": "quorum", "x-message-ttl": 1, "x-overflow": "reject-publish",
			"x-dead-letter-exchange": "missing", "x-dead-letter-strategy": "at-least-once",
		},
	} {
		_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
		must(err)
		publish(name, nil)
	}
	publish("orders", amqp.Table{"region": "eu"})
	publish("orders", amqp.Table{"x-deliver-at": time.Now().Add(time.Hour).UnixMilli()})
	deliveries, err := ch.Consume("orders", "worker", false, false, false, false, nil)
	must(err)
	<-deliveries
	failed, _, err := ch.Get("retrying", false)
	must(err)
	must(failed.Reject(true))

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	_, err = script.Run(ctx, script.Command{
		Argv: []string{"node", "find.mjs", "http://" + nodes[0].HTTP},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	})
	must(err)
}
