//go:build long

package incidents

import (
	"context"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// outcomes stages incidents that a queue's length and rates do not show, next to patterns that only look like incidents.
func outcomes(t *testing.T, o operator) {
	setup := connect(t, o.Nodes[0], "outcomes-setup")
	to := func(queue string) amqp.Table {
		return amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
	}
	retry := to("retried")
	retry["x-message-ttl"] = 100
	for queue, args := range map[string]amqp.Table{
		"full": {"x-max-length": 2, "x-overflow": "reject-publish"}, "shared": {}, "payments": to("failed"), "failed": {}, "retried": to("retry"), "retry": retry,
		"last-value": {"x-max-length": 1}, "delay": to("shared"),
	} {
		setup.declare(queue, args)
	}
	must(t, setup.publish("", "retried", "poison"))
	must(t, setup.Publish("", "delay", false, false, amqp.Publishing{Expiration: "3600000"}))
	publisher := connect(t, o.Nodes[1], "steady-publisher")
	for _, queue := range []string{"full", "shared", "payments", "last-value"} {
		publisher.repeat(100*time.Millisecond, func(ctx context.Context) error {
			return publisher.PublishWithContext(ctx, "", queue, false, false, amqp.Publishing{})
		})
	}
	reject := func(d amqp.Delivery) error { return d.Reject(false) }
	connect(t, o.Nodes[2], "hung-worker").consume("shared", 5, 0, func(amqp.Delivery) error { return nil })
	connect(t, o.Nodes[1], "good-worker").consume("shared", 5, 0, func(d amqp.Delivery) error { return d.Ack(false) })
	connect(t, o.Nodes[2], "bad-deploy").consume("payments", 1, 0, reject)
	connect(t, o.Nodes[2], "retrying-worker").consume("retried", 1, 0, reject)

	await := func(queue, kind, cause string) finding {
		return o.awaitFinding(t, o.Nodes[0], finding{Kind: kind, Cause: cause, Queue: queue}, func(f finding) {
			if f.Queue == "last-value" || f.Queue == "delay" || f.Queue == "retry" {
				t.Errorf("finding about an intended pattern: %+v", f)
			}
		})
	}
	wantClients(t, await("full", "publishes_refused", "queue_full").Publishers, "steady-publisher")
	wantClients(t, await("payments", "consumer_rejecting", "").Consumers, "bad-deploy")
	wantClients(t, await("retried", "dead_letter_loop", "").Consumers, "retrying-worker")
	wantClients(t, await("shared", "consumers_not_acknowledging", "").Consumers, "hung-worker")
}
