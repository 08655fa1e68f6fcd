//go:build long

package docs

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/proof/traffic"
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

	var clients sync.WaitGroup
	defer clients.Wait()
	working, stop := context.WithCancel(ctx)
	defer stop()
	publish := func(ctx context.Context, ledger *traffic.Ledger, queue string) {
		declare(t, there, queue)
		p := traffic.NewPublisher(traffic.Publisher{Ledger: ledger, Addrs: []string{there, here}, Queue: queue, Rate: enough, Window: 100, Size: 128})
		clients.Go(func() { _ = p.Run(ctx) }) // returns only when its context ends
	}
	consume := func(ledger *traffic.Ledger, queue string, addrs ...string) *traffic.Consumer {
		c := traffic.NewConsumer(traffic.Consumer{Ledger: ledger, Addrs: addrs, Queue: queue, Prefetch: 20})
		clients.Go(func() { _ = c.Run(working) }) // returns only when its context ends
		return c
	}

	backlog := func(queue string) *traffic.Ledger {
		ledger := traffic.NewLedger()
		filling, stop := context.WithCancel(working)
		defer stop()
		publish(filling, ledger, queue)
		check(t, ledger.MoreConfirmed(ctx, enough))
		return ledger
	}

	stopped := backlog("stopped")
	clients.Wait()
	do(blocks[0]) // the dry run
	do(blocks[1]) // the migration

	orders, left := traffic.NewLedger(), backlog("left behind")
	publishing, stopPublishing := context.WithCancel(working)
	defer stopPublishing()
	publish(publishing, orders, "orders")
	consumer := consume(orders, "orders", there, here)
	check(t, orders.MoreConfirmed(ctx, enough))
	do(blocks[2]) // copy the definitions and set up federation
	check(t, consumer.Move(ctx, here))
	delivered := orders.Count().Delivered
	check(t, orders.Await(ctx, "federated deliveries", func(c traffic.Count) bool { return c.Delivered >= delivered+enough }))
	stopPublishing() // stop before the next migration step, or messages would move over two paths at once and arrive out of order
	check(t, orders.AllDelivered(ctx))
	do(blocks[3]) // the remaining messages
	check(t, rabbit.Kill())

	consume(stopped, "stopped", here)
	consume(left, "left behind", here)
	for _, ledger := range []*traffic.Ledger{stopped, orders, left} {
		check(t, ledger.AllDelivered(ctx))
		check(t, ledger.Settled())
		t.Logf("%+v", ledger.Count())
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
