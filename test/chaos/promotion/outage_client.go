package promotion

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The queues that every Outage has.
const (
	archiveStream  = "archive" // has no limit
	eventsStream   = "events"  // keeps Sizes.Retention
	ordersQueue    = "orders"
	latestQueue    = "latest" // keeps overflowing
	tokensQueue    = "tokens" // its messages move to one of the next two queues
	forwardedQueue = "forwarded"
	rejectedQueue  = "rejected"
)

// bodyOverhead is more than the size of an ID and paddingMark.
const bodyOverhead = 32

// client is the only client and the operator of an Outage. After its first error, all its methods do nothing.
type client struct {
	o   *Outage
	ch  *amqp.Channel
	err error
}

// withClient connects to the primary. The connection is dropped when use returns.
func (o *Outage) withClient(ctx context.Context, use func(*client)) error {
	ctx, cancel := context.WithTimeout(ctx, 3*stepLimit)
	defer cancel()
	node := o.Random.IntN(len(o.Primary.Nodes))
	if err := Retry(ctx, "log in to "+o.Primary.Name, func(int) error { return o.Primary.Login(ctx, node) }); err != nil {
		return err
	}
	return o.Primary.WithChannel(ctx, node, outageVHost, func(ch *amqp.Channel) error {
		c := &client{o: o, ch: ch, err: ch.Confirm(false)}
		use(c)
		return c.err
	})
}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func (c *client) do(step func() error) {
	if c.err == nil {
		c.err = step()
	}
}

func (c *client) declareCommon(ctx context.Context) {
	const latestLength = 3
	sizes, limits := c.o.Sizes, c.o.defs.limits
	c.declare(ctx, archiveStream, map[string]any{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": sizes.Segment})
	c.declare(ctx, eventsStream, map[string]any{
		"x-queue-type": "stream", "x-stream-max-segment-size-bytes": sizes.Segment, "x-max-length-bytes": sizes.Retention,
	})
	c.declare(ctx, ordersQueue, map[string]any{"x-queue-type": "quorum"})
	c.declare(ctx, latestQueue, map[string]any{"x-max-length": latestLength})
	c.declare(ctx, tokensQueue, map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": rejectedQueue})
	c.declare(ctx, forwardedQueue, map[string]any{})
	c.declare(ctx, rejectedQueue, map[string]any{})
	limits[eventsStream], limits[latestQueue] = limit{retention: sizes.Retention}, limit{length: latestLength}
	if c.o.Tiered {
		c.setPolicy(ctx, archiveStream, map[string]any{"local-max-length-bytes": 0})
		c.setPolicy(ctx, eventsStream, map[string]any{"local-max-length-bytes": 0})
	}
}

// work is the ordinary traffic of every phase. It leaves a backlog in each queue, so that the next phase settles copied messages.
func (c *client) work() {
	c.publish(ordersQueue, 5, 0)
	c.publish(tokensQueue, 4, 0)
	c.publish(latestQueue, 2, 0)
	c.publish(archiveStream, 1, 0)
	c.consume(ordersQueue, 2)
	c.forward(tokensQueue, forwardedQueue)
	if d, m := c.get(tokensQueue); m != nil {
		c.do(func() error { return d.Reject(false) })
	}
}

func (c *client) declare(ctx context.Context, name string, arguments map[string]any) {
	c.do(func() error { return c.o.defs.putQueue(ctx, c.o.Primary, name, arguments) })
}

func (c *client) delete(ctx context.Context, name string) {
	c.o.a.discard(name)
	c.do(func() error {
		return c.o.Primary.JSON(ctx, 0, http.MethodDelete, "/api/queues/"+outageVHost+"/"+name, nil, nil)
	})
}

func (c *client) setPolicy(ctx context.Context, queue string, definition map[string]any) {
	c.do(func() error { return c.o.defs.putPolicy(ctx, c.o.Primary, queue, definition) })
}

func (c *client) setLength(ctx context.Context, queue string, length int) {
	c.setPolicy(ctx, queue, map[string]any{"max-length": length})
	c.o.defs.limits[queue] = limit{length: length}
}

func (c *client) isStream(queue string) bool { return queue == archiveStream || queue == eventsStream }

// publish sends messages one at a time, and returns their IDs. The padding does not compress.
func (c *client) publish(queue string, count, padding int) (ids []string) {
	for range count {
		ids = append(ids, c.send(message{queue: queue, stream: c.isStream(queue)}, padding))
	}
	return ids
}

func (c *client) send(template message, padding int) (id string) {
	c.do(func() error {
		m := c.o.a.publish(template)
		id = m.id
		p := carrying(m, amqp.Publishing{})
		if padding > 0 {
			p.Body = append(slices.Grow(p.Body, padding+bodyOverhead), paddingMark...)
			for range padding / 8 {
				p.Body = binary.LittleEndian.AppendUint64(p.Body, c.o.Random.Uint64())
			}
		}
		confirm, err := c.ch.PublishWithDeferredConfirm("", m.queue, false, false, p)
		if err != nil || !confirm.Wait() {
			return fmt.Errorf("publish %s to %s on %s: %w", m.id, m.queue, c.o.Primary.Name, errors.Join(errNacked, err))
		}
		c.o.a.confirm(m)
		return nil
	})
	return id
}

// get returns a nil message if the queue is empty.
func (c *client) get(queue string) (d amqp.Delivery, m *message) {
	c.do(func() (err error) {
		var ok bool
		if d, ok, err = c.ch.Get(queue, false); err != nil {
			return fmt.Errorf("get from %s on %s: %w", queue, c.o.Primary.Name, err)
		}
		if ok {
			m = c.o.a.receive(queue, idOf(d.Body), d.Redelivered || d.Headers[duplicateHeader] == true)
		}
		return nil
	})
	return d, m
}

func (c *client) ack(d amqp.Delivery, m *message, consumed bool) {
	c.do(func() error {
		c.o.a.settle(m, consumed)
		return d.Ack(false)
	})
}

// hold takes the oldest messages, and never acknowledges them.
func (c *client) hold(queue string, count int) {
	for range count {
		c.get(queue)
	}
}

// consume acknowledges at most count messages.
func (c *client) consume(queue string, count int) {
	for range count {
		d, m := c.get(queue)
		if m == nil {
			return
		}
		c.ack(d, m, true)
	}
}

func (c *client) drain(queue string) { c.consume(queue, len(c.o.a.messages)) }

// forward moves a token, and acknowledges it after the confirm.
func (c *client) forward(from, to string) {
	if d, m := c.get(from); m != nil {
		c.send(message{queue: to, token: m.token}, 0)
		c.ack(d, m, false)
	}
}

// receiveAll checks that the queues deliver what their backup has.
func (c *client) receiveAll(contents Contents) {
	for _, name := range slices.Sorted(maps.Keys(contents)) {
		if c.isStream(name) {
			continue
		}
		received := map[string]bool{}
		for _, m := c.get(name); m != nil; _, m = c.get(name) {
			received[m.id] = true
		}
		for _, s := range contents[name] {
			if s.Queued && !received[s.ID] && c.err == nil {
				c.o.a.violation("lost", "%s is in the backup of %s, but no client receives it", s.ID, name)
			}
		}
	}
}
