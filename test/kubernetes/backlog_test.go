//go:build long

package kubernetes

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
)

// backlog is a queue of numbered messages that must outlast a fault.
type backlog struct {
	queue       string
	count, size int
}

// window is the number of messages in flight in either direction.
const window = 100

func (b backlog) body(n int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%08d", n), b.size/8) }

// publish declares the queue, and returns when all messages are confirmed.
func (b backlog) publish(ctx context.Context, t *testing.T, address string) {
	t.Helper()
	conn, ch := connect(ctx, t, address)
	defer conn.Close()
	_, err := ch.QueueDeclare(b.queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	must(t, err)
	must(t, ch.Confirm(false))
	for first := 0; first < b.count; first += window {
		var confirms []*amqp.DeferredConfirmation
		for n := first; n < min(first+window, b.count); n++ {
			confirm, err := ch.PublishWithDeferredConfirm("", b.queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: b.body(n)})
			must(t, err)
			confirms = append(confirms, confirm)
		}
		for i, confirm := range confirms {
			if acked, err := confirm.WaitContext(ctx); !acked {
				t.Fatalf("message %d was not confirmed: %v", first+i, err)
			}
		}
	}
}

// consume checks that the queue has every message, intact and in order.
func (b backlog) consume(ctx context.Context, t *testing.T, address string) {
	t.Helper()
	conn, ch := connect(ctx, t, address)
	defer conn.Close()
	must(t, ch.Qos(window, 0, false))
	deliveries, err := ch.ConsumeWithContext(ctx, b.queue, "", false, false, false, false, nil)
	must(t, err)
	for n := range b.count {
		d := <-deliveries
		if !bytes.Equal(d.Body, b.body(n)) {
			t.Fatalf("message %d of %d in %s has %d bytes and begins with %.8q", n, b.count, b.queue, len(d.Body), d.Body)
		}
		must(t, d.Ack(false))
	}
}

// connect retries, because a Service learns of started and stopped pods with a delay.
func connect(ctx context.Context, t *testing.T, address string) (*workload.Conn, *amqp.Channel) {
	t.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	conn, ch, err := workload.OpenChannel(ctx, address, time.Minute)
	for err != nil && ctx.Err() == nil {
		<-tick.C
		conn, ch, err = workload.OpenChannel(ctx, address, time.Minute)
	}
	must(t, err)
	return conn, ch
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
