//go:build long

package incidents

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

// app is an AMQP 0-9-1 client with a named connection. It runs until the test that started it ends.
type app struct {
	*amqp.Channel
	t     *testing.T
	name  string
	loops sync.WaitGroup
}

func connect(t *testing.T, n *cluster.Node, name string) *app {
	t.Helper()
	conn, err := amqp.DialConfig("amqp://guest:guest@"+n.AMQP, amqp.Config{Properties: amqp.Table{"connection_name": name}})
	must(t, err)
	a := &app{t: t, name: name}
	t.Cleanup(func() {
		err := conn.Close()
		a.loops.Wait()
		if err != nil {
			t.Errorf("close %s: %v", name, err)
		}
	})
	a.Channel, err = conn.Channel()
	must(t, err)
	must(t, a.Confirm(false))
	return a
}

// declare declares a quorum queue.
func (a *app) declare(queue string, args amqp.Table) {
	a.t.Helper()
	args["x-queue-type"] = "quorum"
	_, err := a.QueueDeclare(queue, true, false, false, false, args)
	must(a.t, err)
}

// publish publishes a message and waits for its confirm.
func (a *app) publish(exchange, key, id string) error {
	confirm, err := a.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{MessageId: id, DeliveryMode: amqp.Persistent})
	if err != nil {
		return err
	}
	acked, err := confirm.WaitContext(a.t.Context())
	if err == nil && !acked {
		return errors.New("the publish was not confirmed")
	}
	return err
}

// repeat calls step in the background until the test ends.
func (a *app) repeat(pause time.Duration, step func(context.Context) error) {
	ctx := a.t.Context()
	a.loops.Go(func() {
		for wait.Sleep(ctx, pause) == nil {
			err := step(ctx)
			if err != nil && ctx.Err() == nil {
				a.t.Errorf("%s: %v", a.name, err)
				return
			}
		}
	})
}

// consume handles one delivery after each pause. The consumer tag is the connection's name.
func (a *app) consume(queue string, prefetch int, pause time.Duration, handle func(amqp.Delivery) error) {
	a.t.Helper()
	must(a.t, a.Qos(prefetch, 0, false))
	deliveries, err := a.Consume(queue, a.name, false, false, false, false, nil)
	must(a.t, err)
	a.repeat(pause, func(context.Context) error {
		d, open := <-deliveries
		if !open {
			return errors.New("the consumer was canceled")
		}
		return handle(d)
	})
}

// keepBusy gives a queue healthy traffic: a standing backlog of up to 50 messages, and a consumer that retries every tenth delivery once.
// It returns the count of acknowledged messages.
func keepBusy(t *testing.T, publishTo, consumeFrom *cluster.Node, queue string) *atomic.Int64 {
	var acked atomic.Int64
	backlog := make(chan struct{}, 50)
	publisher := connect(t, publishTo, queue+"-publisher")
	publisher.declare(queue, amqp.Table{})
	publisher.repeat(time.Millisecond, func(ctx context.Context) error {
		select {
		case backlog <- struct{}{}:
			return publisher.PublishWithContext(ctx, "", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 1024)})
		case <-ctx.Done():
			return nil
		}
	})
	connect(t, consumeFrom, queue+"-consumer").consume(queue, 20, 10*time.Millisecond, func(d amqp.Delivery) error {
		if d.DeliveryTag%10 == 0 && !d.Redelivered {
			return d.Nack(false, true)
		}
		select {
		case <-backlog:
		default: // a duplicate after a leader change
		}
		acked.Add(1)
		return d.Ack(false)
	})
	return &acked
}
