package workload

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// CountedQueue is a queue that is declared with a replica count, and its clients. Its publisher has its own connection, sends one message
// at a time, and goes to the next node after each failure.
type CountedQueue struct {
	Name string
	// Kept means that the queue has no consumer until Drain.
	Kept bool

	c                   *Clients
	stop, stopPublisher context.CancelFunc
	startConsumer       func()
	publishing, reading sync.WaitGroup

	mu        sync.Mutex
	confirmed []int         // the sequence numbers
	newest    time.Duration // when the newest confirmed message was sent
}

// StartCountedQueue declares a queue through a node, and starts its clients. Unless it fails, the caller must call Stop.
func (c *Clients) StartCountedQueue(ctx context.Context, name string, node, replicas int, kept bool) (*CountedQueue, error) {
	declared := queue{name: name, home: node, args: amqp.Table{queueType: "quorum", "x-quorum-initial-group-size": int32(replicas)}}
	if err := c.retry(ctx, func() error { return c.declareQueue(ctx, declared) }); err != nil {
		return nil, fmt.Errorf("declare %s with %d replicas: %w", name, replicas, err)
	}
	r := reader{name: name, rules: history.Rules{Ordered: true, Deferred: kept}, early: true}
	c.rec.Record(history.Event{Type: history.Declare, Queue: name, Rules: &r.rules})

	q := &CountedQueue{Name: name, Kept: kept, c: c}
	ctx, q.stop = context.WithCancel(ctx)
	q.startConsumer = sync.OnceFunc(func() { q.reading.Go(func() { c.consumeSteadily(ctx, declared, r, c.after(node, 2)) }) })
	if !kept {
		q.startConsumer()
	}
	load, stopPublisher := context.WithCancel(ctx)
	q.stopPublisher = stopPublisher
	q.publishing.Go(func() { q.publish(load, c.after(node, 1)) })
	return q, nil
}

func (q *CountedQueue) publish(ctx context.Context, node int) {
	p := &publisher{Clients: q.c, name: q.Name, node: node}
	for sleep(ctx, slowPeriod) {
		if p.connect(ctx) != nil || !q.publishOne(p) {
			p.node, p.session = q.c.after(p.node, 1), nil
		}
	}
}

// publishOne reports whether a message was confirmed. If it was not, the connection has been dropped.
func (q *CountedQueue) publishOne(p *publisher) bool {
	defer time.AfterFunc(requestLimit, p.session.drop).Stop()
	sent := q.c.rec.Now()
	r := p.publish("", q.Name, q.Name)
	if !r.wait() {
		p.session.drop()
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.confirmed, q.newest = append(q.confirmed, r.seq), sent
	return true
}

// ConfirmedSince reports whether a message that was sent after the given time of the history has been confirmed.
func (q *CountedQueue) ConfirmedSince(since time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.newest > since
}

// Confirmed returns the bodies of the confirmed messages, in order.
func (q *CountedQueue) Confirmed() (bodies []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, seq := range q.confirmed {
		bodies = append(bodies, string(body(q.Name, seq)))
	}
	return bodies
}

// Drain stops the publisher, and starts the consumer of a kept queue.
func (q *CountedQueue) Drain() {
	q.stopPublisher()
	q.publishing.Wait()
	q.startConsumer()
}

// Drained returns nil if every confirmed message has been delivered.
func (q *CountedQueue) Drained() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.IndexFunc(q.confirmed, func(seq int) bool { return !q.c.rec.Delivered(q.Name, seq, q.Name) }); i >= 0 {
		return fmt.Errorf("%s#%d was confirmed, but not delivered", q.Name, q.confirmed[i])
	}
	return nil
}

// Stop ends the clients.
func (q *CountedQueue) Stop() {
	q.stop()
	q.publishing.Wait()
	q.reading.Wait()
}
