package docs

import (
	"context"
	"flag"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/proof/traffic"
)

const (
	migrating = "../../docs/migrating.md"
	moveLimit = 8 * time.Minute // half a minute, where nothing else runs
	enough    = 200             // messages, to see that clients work
)

var move = flag.Bool("move", false, "move clients from RabbitMQ, too, which takes half a minute")

// TestMoveFromRabbitMQ does what the document says with clients at work: a publisher and a consumer
// that move, and a queue that nobody has consumed.
func TestMoveFromRabbitMQ(t *testing.T) {
	if !*move {
		t.Skip("it is run with -move")
	}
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
	rabbit, err := cluster.RunRabbitMQ(ctx, 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := rabbit.Close(); err != nil {
			t.Error(err)
		}
	})
	w := start(ctx, t)
	there, here := rabbit.Nodes[0].AMQP, w.Nodes[0].AMQP
	folder := t.TempDir()
	env := slices.Concat(rabbit.Nodes[0].Environment(), []string{
		"WARREN_DATA=" + w.Nodes[0].Dir,
		"PATH=" + cluster.RabbitMQTools + ":" + programs(t, t.TempDir()) + ":" + os.Getenv("PATH"), // whose rabbitmqctl is RabbitMQ's
	})
	do := func(block string) {
		t.Helper()
		run(ctx, t, folder, "", strings.ReplaceAll(block, "mover:secret@warren.example.org:5672", "guest:guest@"+here), env...)
		if t.Failed() {
			t.FailNow()
		}
	}

	var clients sync.WaitGroup
	defer clients.Wait()
	working, stop := context.WithCancel(ctx)
	defer stop()
	publish := func(ctx context.Context, ledger *traffic.Ledger, queue string) *traffic.Publisher {
		declare(t, there, queue)
		p := traffic.NewPublisher(traffic.Publisher{Ledger: ledger, Addrs: []string{there, here}, Queue: queue, Rate: enough, Window: 100, Size: 128})
		clients.Go(func() { _ = p.Run(ctx) }) // it ends with its context alone
		return p
	}
	consume := func(ledger *traffic.Ledger, queue string, addrs ...string) *traffic.Consumer {
		c := traffic.NewConsumer(traffic.Consumer{Ledger: ledger, Addrs: addrs, Queue: queue, Prefetch: 20})
		clients.Go(func() { _ = c.Run(working) }) // likewise
		return c
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	orders, left := traffic.NewLedger(), traffic.NewLedger()
	publishing, stopPublishing := context.WithCancel(working)
	defer stopPublishing()
	leaving, stopLeaving := context.WithCancel(working)
	defer stopLeaving()
	publisher, consumer := publish(publishing, orders, "orders"), consume(orders, "orders", there, here)
	publish(leaving, left, "left behind")
	must(orders.MoreConfirmed(ctx, enough))
	must(left.MoreConfirmed(ctx, enough))
	stopLeaving()

	do(blocks[0] + blocks[1]) // the definitions
	must(publisher.Move(ctx, here))
	must(consumer.Move(ctx, here))
	must(orders.MoreConfirmed(ctx, enough))
	do(blocks[2]) // the shovels
	do(blocks[3]) // the end of RabbitMQ
	stopPublishing()
	consume(left, "left behind", here)
	for _, ledger := range []*traffic.Ledger{orders, left} {
		must(ledger.AllDelivered(ctx))
		must(ledger.Settled())
		t.Logf("%+v", ledger.Count())
	}
}

func declare(t *testing.T, addr, queue string) {
	t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
}
