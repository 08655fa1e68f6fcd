//go:build long

package docs

import (
	"context"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	migrating = "../../docs/start/migrating.md"
	moveLimit = 8 * time.Minute // the test takes 30 s on an idle machine
	enough    = 200             // a client counts as working after this many messages
)

// TestMoveFromRabbitMQ runs the migration guide's commands. It first migrates an idle queue. It then does a blue-green migration, which
// covers an active publisher, an active consumer, and a queue without consumers.
func TestMoveFromRabbitMQ(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), moveLimit)
	defer cancel()
	var blocks []string
	for _, b := range Blocks(read(t, migrating)) {
		if strings.HasPrefix(b.ShownBy, t.Name()) {
			blocks = append(blocks, b.Text)
		}
	}
	if len(blocks) != 4 {
		t.Fatalf("%s has %d blocks for this test, want 4", migrating, len(blocks))
	}
	rabbit, err := cluster.RunRabbitMQWith(ctx, cluster.RabbitMQOptions{Size: 1, Plugins: []string{"rabbitmq_management"}})
	check(t, err)
	t.Cleanup(func() {
		if err := rabbit.Close(); err != nil {
			t.Error(err)
		}
	})
	w := start(ctx, t)
	there, here := rabbit.Nodes[0].AMQP, w.Nodes[0].AMQP
	folder, bin := t.TempDir(), programs(t, t.TempDir())
	addresses := strings.NewReplacer(
		"admin@rabbit.example.org:15672", "guest@"+rabbit.Nodes[0].HTTP, "admin:secret@rabbit.example.org:5672", "guest:guest@"+there, "=secret", "=guest")
	do := func(block string) {
		t.Helper()
		if block = addresses.Replace(block); strings.Contains(block, "example.org") {
			t.Fatalf("this block has an address that the test does not replace:\n%s", block)
		}
		run(ctx, t, folder, bin, block, "WARREN_DATA="+w.Nodes[0].Dir, "WARREN_FROM_PASSWORD=guest")
		if t.Failed() {
			t.FailNow()
		}
	}

	const onRabbitMQ, onWarren = 0, 1
	publish := func(queue string) *workload.Flow {
		declare(t, there, queue)
		f := workload.NewFlow([]string{there, here}, workload.FlowConfig{Queue: queue, Rate: enough, Window: 100, Size: 128})
		t.Cleanup(func() { check(t, f.Finish()) })
		f.Publish(ctx, onRabbitMQ)
		check(t, f.AwaitConfirms(ctx, enough))
		return f
	}

	stopped := publish("stopped")
	stopped.StopPublishing()
	do(blocks[0]) // the dry run
	do(blocks[1]) // the migration

	left := publish("left behind")
	left.StopPublishing()
	orders := publish("orders")
	orders.Consume(ctx, onRabbitMQ)
	check(t, orders.AwaitDeliveries(ctx))
	do(blocks[2]) // copy the definitions and set up federation
	orders.Consume(ctx, onWarren)
	delivered := orders.Count().Deliveries
	check(t, orders.Await(ctx, "federated deliveries", func(c workload.FlowCount) bool { return c.Deliveries >= delivered+enough }))
	check(t, orders.Drain(ctx)) // stop before the next migration step, or messages would move over two paths at once and arrive out of order
	do(blocks[3])               // the remaining messages
	check(t, rabbit.Kill())

	stopped.Consume(ctx, onWarren)
	left.Consume(ctx, onWarren)
	for _, f := range []*workload.Flow{stopped, orders, left} {
		check(t, f.Drain(ctx))
		check(t, f.Finish())
		t.Logf("%+v", f.Count())
	}
}

func declare(t *testing.T, addr, queue string) {
	t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + addr)
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
}
