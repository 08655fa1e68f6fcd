package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
)

const (
	doneLimit  = 90 * time.Second
	closeLimit = 20 * time.Second
)

// jobs is a queue with a worker on the first node and a publisher on the second. The queue is a classic one, Watermill's default. Its
// default marshaler rejects every redelivery from a quorum queue, because the headers that count deliveries are not strings.
type jobs struct {
	queue      string
	publisher  *amqp.Publisher
	subscriber *amqp.Subscriber
	sent       int

	mu   sync.Mutex
	done map[int]bool
}

func startJobs(addrs []string, arguments amqp091.Table, work func(id int)) (j *jobs, err error) {
	config := func(addr string) amqp.Config {
		c := amqp.NewDurableQueueConfig("amqp://guest:guest@" + addr + "/")
		c.Connection.Reconnect = amqp.DefaultReconnectConfig()
		c.Connection.Reconnect.BackoffMaxInterval = time.Second
		c.Publish.ConfirmDelivery = true
		c.Queue.Arguments = arguments
		return c
	}
	j = &jobs{queue: "watermill-" + watermill.NewShortUUID(), done: map[int]bool{}}
	// Declare the queue on the second node, so that on RabbitMQ it outlives the first.
	declarer, err := amqp.NewSubscriber(config(addrs[1]), watermill.NopLogger{})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(declarer.SubscribeInitialize(j.queue), closeWithinLimit(declarer)); err != nil {
		return nil, err
	}
	if j.subscriber, err = amqp.NewSubscriber(config(addrs[0]), watermill.NopLogger{}); err != nil {
		return nil, err
	}
	messages, err := j.subscriber.Subscribe(context.Background(), j.queue)
	if err != nil {
		return nil, err
	}
	go j.serve(messages, work)
	j.publisher, err = amqp.NewPublisher(config(addrs[1]), watermill.NopLogger{})
	return j, err
}

func (j *jobs) serve(messages <-chan *message.Message, work func(id int)) {
	for m := range messages {
		// Watermill passes on an empty message when its consumer ends.
		if id, err := strconv.Atoi(string(m.Payload)); err == nil {
			work(id)
			j.mu.Lock()
			j.done[id] = true
			j.mu.Unlock()
		}
		m.Ack()
	}
}

func (j *jobs) send(count int) error {
	for range count {
		if err := j.publisher.Publish(j.queue, message.NewMessage(watermill.NewUUID(), []byte(strconv.Itoa(j.sent)))); err != nil {
			return fmt.Errorf("publish job %d: %w", j.sent, err)
		}
		j.sent++
	}
	return nil
}

func (j *jobs) awaitDone() error {
	for deadline := time.Now().Add(doneLimit); ; time.Sleep(10 * time.Millisecond) {
		j.mu.Lock()
		done := len(j.done)
		j.mu.Unlock()
		if done == j.sent {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%d of %d jobs are done after %v", done, j.sent, doneLimit)
		}
	}
}

// finish sends more jobs, waits until all are done, and closes both connections.
func (j *jobs) finish(count int) error {
	if err := j.send(count); err != nil {
		return err
	}
	if err := j.awaitDone(); err != nil {
		return err
	}
	return errors.Join(closeWithinLimit(j.subscriber), closeWithinLimit(j.publisher))
}

func closeWithinLimit(c io.Closer) error {
	closed := make(chan error, 1)
	go func() { closed <- c.Close() }()
	select {
	case err := <-closed:
		return err
	case <-time.After(closeLimit):
		return fmt.Errorf("the call of Close has not returned after %v", closeLimit)
	}
}
