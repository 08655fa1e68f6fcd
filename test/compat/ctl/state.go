package ctl

import (
	"context"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Prepare creates test data for the list commands: queues, bindings, messages and a consumer. The caller closes the returned connection.
func Prepare(ctx context.Context, address string) (*amqp.Connection, error) {
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName("recorded")
	conn, err := amqp.DialConfig("amqp://guest:guest@"+address, amqp.Config{Properties: properties, Vhost: "/"})
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", address, err)
	}
	if err := declare(ctx, conn); err != nil {
		conn.Close()
		return nil, fmt.Errorf("prepare %s: %w", address, err)
	}
	return conn, nil
}

func declare(ctx context.Context, conn *amqp.Connection) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.ExchangeDeclare("events", "topic", true, false, false, false, amqp.Table{"alternate-exchange": "amq.fanout"}); err != nil {
		return err
	}
	for _, q := range []struct {
		name string
		args amqp.Table
	}{{"classic", amqp.Table{"x-max-length": int32(5), "x-dead-letter-exchange": "amq.fanout"}}, {"quorum", amqp.Table{"x-queue-type": "quorum"}}} {
		if _, err := ch.QueueDeclare(q.name, true, false, false, false, q.args); err != nil {
			return err
		}
	}
	if err := ch.QueueBind("classic", "a.#", "events", false, amqp.Table{"x": "y"}); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	for range 2 {
		confirm, err := ch.PublishWithDeferredConfirm("events", "a.b", true, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte("hello")})
		if err != nil {
			return err
		}
		if _, err := confirm.WaitContext(ctx); err != nil {
			return err
		}
	}
	if err := ch.Qos(1, 0, false); err != nil {
		return err
	}
	deliveries, err := ch.Consume("classic", "first", false, false, false, false, amqp.Table{"x-priority": int32(1)})
	if err != nil {
		return err
	}
	select {
	case <-deliveries: // the delivery stays unacknowledged
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
