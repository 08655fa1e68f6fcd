package node_test

import (
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// With on_mismatch=update, a declaration updates a non-empty queue on all nodes at once (compatibility row E2).
func TestE2RedeclaringAQueueCanUpdateItsArgumentsOnAllNodes(t *testing.T) {
	t.Parallel()
	nodes := live.Start(t, node.Config{ReviseQueues: true}, "a", "b", "c")
	var channels []*amqp.Channel
	for _, n := range nodes {
		conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		channels = append(channels, ch)
	}
	declare := func(ch *amqp.Channel, args amqp.Table, want int) {
		t.Helper()
		if q, err := ch.QueueDeclare("q", true, false, false, false, args); err != nil || q.Messages != want {
			t.Fatalf("%v: %+v, %v; want %d messages", args, q, err, want)
		}
	}
	publish := func(ch *amqp.Channel, count int) (refused int) {
		t.Helper()
		if err := ch.Confirm(false); err != nil {
			t.Fatal(err)
		}
		for range count {
			confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: []byte("m")})
			if err != nil {
				t.Fatal(err)
			}
			if !confirm.Wait() {
				refused++
			}
		}
		return refused
	}
	declare(channels[0], nil, 0)
	publish(channels[0], 10)
	declare(channels[1], amqp.Table{"x-max-length": 10, "x-overflow": "reject-publish"}, 10)
	if refused := publish(channels[2], 3); refused != 3 {
		t.Errorf("%d of 3 publishes were refused by a full queue", refused)
	}
	r, err := http.NewRequest(http.MethodPut, "http://"+nodes[2].HTTP+"/api/queues/%2F/q", strings.NewReader(`{"durable":true,"arguments":{"x-max-length":12}}`))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusNoContent {
		t.Errorf("the HTTP API responded with %s", answer.Status)
	}
	if refused := publish(channels[0], 3); refused != 1 {
		t.Errorf("%d of 3 publishes were refused with room for 2", refused)
	}
	declare(channels[2], amqp.Table{"x-max-length": nil, "x-overflow": nil}, 12)
	if refused := publish(channels[0], 3); refused != 0 {
		t.Errorf("%d publishes were refused by a queue without a limit", refused)
	}
	declare(channels[0], nil, 15)
}
