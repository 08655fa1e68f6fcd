package promotion

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	backupPeriod = 900 * time.Millisecond
	lagPeriod    = 700 * time.Millisecond
	prefetch     = 16
	heldMax      = 3 // a consumer settles a random message once it holds this many
)

// clients are the workload of one cycle. They use only the cluster that was the primary when they started.
//
// Publishers use a random topology of the seam workload, including scheduled messages, a stream and an offline MQTT session. Other
// clients move tokens through four queues: by acknowledging after a confirm, in transactions, and by dead-lettering. One queue has unique
// jobs, x-max-unacked and x-fair-key.
type clients struct {
	site    *Site
	t       *topology
	h       *history
	seeds   *rand.Rand
	period  time.Duration // between the messages of a publisher
	running sync.WaitGroup
}

// start starts the publishers, the consumers, and an operator who takes backups. They run until ctx ends.
func (c *clients) start(ctx context.Context) {
	c.connect(ctx, func(ch *amqp.Channel, rng *rand.Rand) error { return c.publishTo(ctx, ch, rng, c.t.tokens[:1]) })
	c.connect(ctx, func(ch *amqp.Channel, rng *rand.Rand) error { return c.publishTo(ctx, ch, rng, c.t.seams) })
	c.connect(ctx, func(ch *amqp.Channel, rng *rand.Rand) error { return c.publishTo(ctx, ch, rng, []*queue{c.t.jobs}) })
	for _, q := range c.t.all() {
		if q.action != noConsumer {
			c.connect(ctx, func(ch *amqp.Channel, rng *rand.Rand) error { return c.consume(ctx, ch, rng, q) })
		}
	}
	c.repeat(ctx, backupPeriod, func(node int) {
		began := time.Now()
		if contents, err := c.site.Contents(ctx, node, c.t.vhost, "?vhost="+c.t.vhost); err == nil { // faults make backups fail
			c.h.observePrimary(contents, began, time.Now())
		}
	})
}

// watchLag records what the lag on a site claims.
func (c *clients) watchLag(ctx context.Context, s *Site) {
	c.repeat(ctx, lagPeriod, func(node int) {
		asked := time.Now()
		status, err := s.Status(ctx, node)
		if err == nil && status.LagSeconds != nil && status.RecoveryPoint != nil && (status.Role == "primary") == (s == c.site) {
			c.h.claim(asked.Add(-time.Duration(*status.LagSeconds*float64(time.Second))), s.Name)
		}
	})
}

func (c *clients) repeat(ctx context.Context, period time.Duration, do func(node int)) {
	c.running.Go(func() {
		for node := 0; wait.Sleep(ctx, period) == nil; node++ {
			do(node)
		}
	})
}

// connect runs a client that moves to a random node whenever its connection fails.
func (c *clients) connect(ctx context.Context, use func(*amqp.Channel, *rand.Rand) error) {
	rng := rand.New(rand.NewPCG(c.seeds.Uint64(), 0))
	c.running.Go(func() {
		for ok := true; ok; ok = wait.Sleep(ctx, 2*retryDelay) == nil {
			// Faults and promotions end connections. Stats.Covered fails if the clients made no progress.
			_ = c.site.WithChannel(ctx, rng.IntN(len(c.site.Nodes)), c.t.vhost, func(ch *amqp.Channel) error { return use(ch, rng) })
		}
	})
}

func (c *clients) publishTo(ctx context.Context, ch *amqp.Channel, rng *rand.Rand, queues []*queue) error {
	err := ch.Confirm(false)
	for err == nil && wait.Sleep(ctx, c.period) == nil {
		q := queues[rng.IntN(len(queues))]
		p := amqp.Publishing{Headers: amqp.Table{"group": fmt.Sprint(rng.IntN(3))}}
		if q.Priorities {
			p.Priority = uint8(1 + rng.IntN(5))
		}
		m := message{queue: q.brokerName(), lossy: q.lossy, stream: q.Stream}
		if q == c.t.jobs {
			m.drawJobID(rng)
		}
		if q.next == nil && (q.Kind == "classic" || q.Kind == "quorum") && rng.IntN(4) == 0 {
			m.delayed, m.unordered = true, true
			p.Headers["x-deliver-at"] = time.Now().UnixMilli() + 100 + rng.Int64N(8000)
		}
		if err = c.publishConfirmed(ctx, ch, q, c.h.publish(m), p); errors.Is(err, errNacked) && !ch.IsClosed() {
			err = nil // a length limit
		}
	}
	return err
}

var errNacked = errors.New("the message was not confirmed")

func (c *clients) publishConfirmed(ctx context.Context, ch *amqp.Channel, to *queue, m *message, p amqp.Publishing) error {
	confirm, err := ch.PublishWithDeferredConfirm("amq.topic", to.Name, false, false, carrying(m, p))
	if err != nil {
		return err
	}
	acked, err := confirm.WaitContext(ctx)
	if !acked {
		return errors.Join(errNacked, err)
	}
	c.h.confirm(m)
	return nil
}

func carrying(m *message, p amqp.Publishing) amqp.Publishing {
	p.Body, p.MessageId, p.DeliveryMode = []byte(m.id), m.messageID(), amqp.Persistent
	return p
}

// consume handles the deliveries of a queue in random order.
func (c *clients) consume(ctx context.Context, ch *amqp.Channel, rng *rand.Rand, q *queue) error {
	mode := func() error { return ch.Confirm(false) }
	if q.action == transact {
		mode = ch.Tx
	}
	if err := errors.Join(mode(), ch.Qos(prefetch, 0, false)); err != nil {
		return err
	}
	deliveries, err := ch.Consume(q.Name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	var held []func() error
	for d := range deliveries {
		m, known := c.h.deliver(q.Name, string(d.Body), d.Redelivered)
		if m == nil || (q.action == acceptOld && !known.carried) {
			continue
		}
		if held = append(held, func() error { return c.handle(ctx, ch, q, d, m) }); len(held) < heldMax {
			continue
		}
		i := rng.IntN(len(held))
		if err := held[i](); err != nil {
			return err
		}
		held = slices.Delete(held, i, i+1)
	}
	return amqp.ErrClosed
}

func (c *clients) handle(ctx context.Context, ch *amqp.Channel, q *queue, d amqp.Delivery, m *message) error {
	switch q.action {
	case deadLetter:
		return d.Reject(false)
	case forward:
		moved := c.h.publish(message{token: m.token, queue: q.next.Name})
		if err := c.publishConfirmed(ctx, ch, q.next, moved, amqp.Publishing{}); err != nil {
			return err
		}
	case transact:
		moved := c.h.publish(message{token: m.token, queue: q.next.Name, unordered: true})
		c.h.settle(m, false)
		err := errors.Join(ch.Publish("amq.topic", q.next.Name, false, false, carrying(moved, amqp.Publishing{})), d.Ack(false))
		if err != nil {
			return err
		}
		if err := ch.TxCommit(); err != nil {
			return err
		}
		c.h.confirm(moved)
		return nil
	}
	c.h.settle(m, q.next == nil)
	return d.Ack(false)
}
