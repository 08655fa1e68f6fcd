package workload

import (
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	backlogQueue = "disk-filler"
	// backlogMessages is the size of a backlog, and backlogBatch the number of messages that one connection publishes.
	backlogMessages, backlogBatch = 256, 4
)

// Backlog is a queue whose messages only take up disk space. They are not part of the history.
type Backlog struct {
	c    *Clients
	node int
}

// Backlog returns a backlog that is declared, filled and purged through a node.
func (c *Clients) Backlog(node int) Backlog { return Backlog{c, node} }

// Fill stores at least the given number of bytes.
func (b Backlog) Fill(ctx context.Context, bytes int) error {
	body := make([]byte, bytes/backlogMessages)
	for sent := 0; sent < backlogMessages; sent += backlogBatch {
		if err := b.request(ctx, func(ch *amqp.Channel) error { return publishBatch(ch, body) }); err != nil {
			return fmt.Errorf("publish message %d of the backlog: %w", sent+1, err)
		}
	}
	return nil
}

func publishBatch(ch *amqp.Channel, body []byte) error {
	if _, err := ch.QueueDeclare(backlogQueue, true, false, false, false, nil); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	for range backlogBatch {
		confirm, err := ch.PublishWithDeferredConfirm("", backlogQueue, false, false, amqp.Publishing{Body: body})
		if err != nil {
			return err
		}
		if !confirm.Wait() {
			return errors.New("no confirm")
		}
	}
	return nil
}

// Remove purges the queue or deletes it.
func (b Backlog) Remove(ctx context.Context, deleteQueue bool) error {
	return b.request(ctx, func(ch *amqp.Channel) (err error) {
		if deleteQueue {
			_, err = ch.QueueDelete(backlogQueue, false, false, false)
		} else {
			_, err = ch.QueuePurge(backlogQueue, false)
		}
		return err
	})
}

func (b Backlog) request(ctx context.Context, methods func(*amqp.Channel) error) error {
	return b.c.retry(ctx, func() error { return b.c.request(ctx, b.node, methods) })
}
