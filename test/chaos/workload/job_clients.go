package workload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// jobSteps is the number of jobs or gets after which a client drops its connection. A time limit would instead take a worker away from a
// faulty node before the broker evicts it.
const jobSteps = 10

// jobClient is a publisher or a worker of a job queue. It picks a random node for each connection.
type jobClient struct {
	*JobRound
	q   *jobQueue
	rng *rand.Rand

	// The current connection.
	s    *session
	node int
}

func (r *JobRound) newClient(q *jobQueue, name string) *jobClient {
	return &jobClient{JobRound: r, q: q, rng: r.c.random(q.name + " " + name)}
}

// run calls use for one connection after another, until ctx ends. The channel is in confirm mode.
func (c *jobClient) run(ctx context.Context, use func(*jobClient, context.Context) error) {
	for ok := true; ok; ok = sleep(ctx, retryDelay) {
		var err error
		c.node = c.anyNode(c.rng)
		if c.s, err = c.c.dialVHost(ctx, c.node, JobsVHost); err != nil {
			continue
		}
		if err = c.s.do(func(ch *amqp.Channel) error { return ch.Confirm(false) }); err == nil {
			err = use(c, ctx)
		}
		c.s.drop()
		c.c.rec.Record(history.Event{Type: history.Note, Queue: c.q.name, Node: c.node, Detail: fmt.Sprint("a job client disconnected, error: ", err)})
	}
}

// produce publishes random IDs to the queue with unique jobs. In the other queue, it refills the backlog and adds a job with a new key.
func (c *jobClient) produce(ctx context.Context) (err error) {
	for step := 0; step < jobSteps && err == nil && sleep(ctx, between(c.rng, retryDelay, 700*time.Millisecond)); step++ {
		if c.q.unique {
			err = c.publishUnique(pick(c.rng, JobIDs()...), 0)
			continue
		}
		for err == nil && c.q.backlog.Load() < jobBacklog {
			err = c.publish(c.newID(), "busy", 0)
		}
		if id := c.newID(); err == nil && oneIn(c.rng, 2) {
			err = c.publish(id, id, 0)
		}
	}
	return err
}

func (c *jobClient) newID() string { return fmt.Sprint("job", c.numbers.Add(1)) }

func (c *jobClient) publishUnique(id string, afterAck int64) error {
	return c.publish(id, pick(c.rng, "a", "b"), afterAck)
}

func (c *jobClient) publish(id, key string, afterAck int64) error {
	e := history.Event{
		Type: history.JobPublish, Queue: c.q.name, Client: id, Key: key, Seq: int(c.numbers.Add(1)), Attempt: afterAck, Node: c.node,
		Since: c.c.rec.Now(), Outcome: history.Unknown,
	}
	original, _, _ := strings.Cut(id, history.RetrySeparator)
	err := c.s.do(func(ch *amqp.Channel) error {
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body(id, e.Seq), MessageId: original, Headers: amqp.Table{groupHeader: key}}
		confirm, err := ch.PublishWithDeferredConfirm("", c.q.name, false, false, m)
		if err == nil && !confirm.Wait() {
			return errors.New("a job was not confirmed")
		}
		return err
	})
	if err == nil {
		e.Outcome = history.OK
		c.q.backlog.Add(1)
	}
	c.c.rec.Record(e)
	return err
}

// work takes jobs one at a time, either from a subscription or with basic.get.
func (c *jobClient) work(ctx context.Context) error {
	if oneIn(c.rng, 3) {
		return c.poll(ctx)
	}
	return c.consume(jobSteps, func(d amqp.Delivery) error { return c.handle(ctx, d) })
}

func (c *jobClient) drain(context.Context) error {
	return c.consume(drainPrefetch, func(d amqp.Delivery) error {
		_, err := c.ack(d, c.receive(d))
		return err
	})
}

func (c *jobClient) consume(jobs int, handle func(amqp.Delivery) error) error {
	sub, err := c.c.subscribe(c.s, c.node, c.q.name, c.q.name, 1, nil)
	for ; jobs > 0 && err == nil; jobs-- {
		d, open := <-sub.deliveries
		if !open {
			return io.EOF
		}
		err = handle(d)
	}
	return err
}

func (c *jobClient) poll(ctx context.Context) (err error) {
	for step := 0; step < jobSteps && err == nil && sleep(ctx, between(c.rng, 0, c.q.work)); step++ {
		var d amqp.Delivery
		var found bool
		err = c.s.do(func(ch *amqp.Channel) (err error) {
			d, found, err = ch.Get(c.q.name, false)
			return err
		})
		if found {
			err = c.handle(ctx, d)
		}
	}
	return err
}

// handle holds a job for a while, and then requeues or acknowledges it. It publishes most unique jobs again right after the acknowledgement.
func (c *jobClient) handle(ctx context.Context, d amqp.Delivery) error {
	delivery := c.receive(d)
	if !sleep(ctx, between(c.rng, 0, c.q.work)) {
		return ctx.Err()
	}
	if oneIn(c.rng, 10) {
		return d.Reject(true)
	}
	if c.q.waiting && !strings.Contains(delivery.Client, history.RetrySeparator) && oneIn(c.rng, 3) {
		if err := c.publish(delivery.Client+history.RetrySeparator+c.newID(), "busy", 0); err != nil {
			return err
		}
	}
	ack, err := c.ack(d, delivery)
	if err != nil || !c.q.unique || oneIn(c.rng, 8) {
		return err
	}
	return c.publishUnique(delivery.Client, ack)
}

// receive records a delivery. It returns the event, with Since set to the time of arrival.
func (c *jobClient) receive(d amqp.Delivery) history.Event {
	return c.c.recordMessage(history.Event{Type: history.JobDeliver, Queue: c.q.name, Node: c.node, Redelivered: d.Redelivered, Since: c.c.rec.Now()}, d.Body)
}

// ack returns the number of the acknowledgement.
func (c *jobClient) ack(d amqp.Delivery, e history.Event) (int64, error) {
	e.Type, e.Attempt = history.JobAck, c.numbers.Add(1)
	c.c.rec.Record(e)
	c.q.backlog.Add(-1)
	return e.Attempt, d.Ack(false)
}
