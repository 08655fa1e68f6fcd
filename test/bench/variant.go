//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strconv"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	variantWarmUp  = 10_000 // messages
	dedupWindow    = 100_000
	groupKeys      = 10_000
	groupConsumers = 4
)

// variant customizes a workload's queue, messages and consumers. The workload must have one queue and one publisher.
type variant struct {
	queueArgs amqp.Table
	consumers []amqp.Table // the arguments of each consumer
	warmUp    int          // number of warm-up messages in addition to variantWarmUp
	// backlog is the number of messages that stay in the queue throughout. The consumers then acknowledge one message for each publish.
	backlog int

	// Each of these callbacks may be nil.
	headers func(n int) amqp.Table                     // returns the headers of the nth message
	check   func(consumer int, d *amqp.Delivery) error // called before each acknowledgement
	probe   func(ch *amqp.Channel, queue string) error // runs after the load, to verify that the feature is active

	sent    int           // messages published so far
	surplus chan struct{} // one element for each message beyond the backlog; nil without a backlog
}

// messageID formats n as an ID with the length of a UUID. Zero padding makes the IDs sort in numeric order.
func messageID(n int) string { return fmt.Sprintf("%036d", n) }

func deduplication() *variant {
	v := &variant{
		queueArgs: amqp.Table{"x-message-deduplication": true, "x-cache-size": dedupWindow, "x-cache-ttl": 600_000},
		consumers: make([]amqp.Table, 1),
		warmUp:    dedupWindow,
	}
	v.probe = func(ch *amqp.Channel, queue string) error {
		duplicate, unique := messageID(v.sent-dedupWindow*9/10), messageID(v.sent)
		got, err := firstDeliveries(ch, queue, 1, amqp.Publishing{MessageId: duplicate}, amqp.Publishing{MessageId: unique})
		if err == nil && !got[unique] {
			return errors.New("deduplication is not in effect: a duplicate was delivered")
		}
		return err
	}
	return v
}

func messageGroups() *variant {
	var newest [groupKeys]atomic.Int64 // sequence number of the last delivered message, by key
	header := func(key int) amqp.Table { return amqp.Table{"key": strconv.Itoa(key)} }
	return &variant{
		queueArgs: amqp.Table{"x-group-key": "header:key"},
		consumers: make([]amqp.Table, groupConsumers),
		// Pick keys at random. In round-robin order, a message would never have to wait for an earlier one with the same key.
		headers: func(int) amqp.Table { return header(rand.IntN(groupKeys)) },
		check: func(_ int, d *amqp.Delivery) error {
			text, _ := d.Headers["key"].(string)
			key, keyErr := strconv.Atoi(text)
			n, idErr := strconv.ParseInt(d.MessageId, 10, 64)
			if err := errors.Join(keyErr, idErr); err != nil {
				return err
			}
			if previous := newest[key].Swap(n); previous > n {
				return fmt.Errorf("message groups are not in effect: message %d of key %d arrived after message %d", n, key, previous)
			}
			return nil
		},
		probe: func(ch *amqp.Channel, queue string) error {
			got, err := firstDeliveries(ch, queue, 2, amqp.Publishing{MessageId: "first", Headers: header(0)},
				amqp.Publishing{MessageId: "same key", Headers: header(0)}, amqp.Publishing{MessageId: "other key", Headers: header(1)})
			if err == nil && got["same key"] {
				return errors.New("message groups are not in effect: two consumers held the same key")
			}
			return err
		},
	}
}

func selectors() *variant {
	regions := [...]string{"east", "west"}
	return &variant{
		consumers: []amqp.Table{{"x-filter": "region = 'east'"}, {"x-filter": "region = 'west'"}},
		// Pick regions at random. If they alternated, plain round-robin delivery would also pass the check.
		headers: func(int) amqp.Table { return amqp.Table{"region": regions[rand.IntN(len(regions))]} },
		check: func(consumer int, d *amqp.Delivery) error {
			if got := d.Headers["region"]; got != regions[consumer] {
				return fmt.Errorf("selectors are not in effect: the consumer of region %s received region %v", regions[consumer], got)
			}
			return nil
		},
	}
}

// firstDeliveries publishes the messages and lets each consumer receive only one message. It returns the received IDs.
func firstDeliveries(ch *amqp.Channel, queue string, consumers int, messages ...amqp.Publishing) (map[string]bool, error) {
	for _, m := range messages {
		if err := ch.Publish("", queue, false, false, m); err != nil {
			return nil, fmt.Errorf("publish to %s: %w", queue, err)
		}
	}
	if err := ch.Qos(1, 0, false); err != nil {
		return nil, fmt.Errorf("set the prefetch count: %w", err)
	}
	ids := map[string]bool{}
	for range consumers {
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		if err != nil {
			return nil, fmt.Errorf("consume from %s: %w", queue, err)
		}
		d, ok := <-deliveries
		if !ok {
			return nil, fmt.Errorf("a consumer of %s ended without a delivery", queue)
		}
		ids[d.MessageId] = true
	}
	return ids, nil
}

// againstPlainQueue compares a variant with a plain queue. Both get the same messages and the same number of consumers. The plain queue is
// measured before and after the variant, to cancel out any drift in the machine's speed.
func againstPlainQueue(newVariant func() *variant) measureFunc {
	return func(ctx context.Context, s *session, w Workload, r *Result) error {
		v := newVariant()
		plain := &variant{consumers: make([]amqp.Table, len(v.consumers)), headers: v.headers}
		if v.backlog > 0 { // both queues must have turned over the same part of their backlog
			plain.backlog, plain.warmUp = v.backlog, v.warmUp
		}
		var before, after Result
		if err := plain.measure(ctx, s, w, &before); err != nil {
			return fmt.Errorf("baseline: %w", err)
		}
		if err := v.measure(ctx, s, w, r); err != nil {
			return err
		}
		if err := plain.measure(ctx, s, w, &after); err != nil {
			return fmt.Errorf("baseline: %w", err)
		}
		before.add(after)
		r.Baseline = &before
		return nil
	}
}

// measure takes a sample on a new queue.
func (v *variant) measure(ctx context.Context, s *session, w Workload, r *Result) error {
	s, t := v.applyTo(s), w.topology()
	if err := errors.Join(s.declare(ctx, t), isolate(ctx, s)); err != nil {
		return err
	}
	if err := v.fill(ctx, s, w); err != nil {
		return fmt.Errorf("fill the backlog: %w", err)
	}
	if err := sendMessages(ctx, s, w, t, variantWarmUp+v.warmUp); err != nil {
		return fmt.Errorf("warm-up: %w", err)
	}
	if err := s.measureMessages(ctx, w, t, r); err != nil {
		return err
	}
	for _, n := range s.Processes().Nodes {
		peak, err := n.PeakResident()
		if err != nil {
			return err
		}
		r.PeakRSS = max(r.PeakRSS, peak)
	}
	if v.probe != nil {
		if err := s.withChannel(t.Leader(0), func(ch *amqp.Channel) error { return v.probe(ch, t.Queue(0)) }); err != nil {
			return err
		}
	}
	return s.delete(ctx, t)
}

// fill publishes the backlog, if the variant has one.
func (v *variant) fill(ctx context.Context, s *session, w Workload) error {
	if v.backlog == 0 {
		return nil
	}
	t := w.topology()
	t.NoConsumer, v.surplus = true, nil
	err := sendMessages(ctx, s, w, t, v.backlog)
	v.surplus = make(chan struct{}, math.MaxInt32) // empty elements take no memory
	return err
}

// sendMessages publishes n messages, and waits for their confirms and deliveries.
func sendMessages(ctx context.Context, s *session, w Workload, t Topology, n int) error {
	return withLoad(ctx, s, w, t, func(ctx context.Context, l *load) error {
		if err := l.publish(ctx, featureLimit, n); err != nil {
			return err
		}
		return l.drain(ctx)
	})
}

// applyTo returns a new session on the same cluster. The new session's clients use the variant.
func (v *variant) applyTo(s *session) *session {
	return &session{Cluster: variantCluster{s.Cluster, v}, meter: s.meter}
}

type variantCluster struct {
	Cluster
	variant *variant
}

func (c variantCluster) Connect(node int) (Client, error) {
	client, err := dialAMQP(c.Processes().Nodes[node].AMQP)
	if err != nil {
		return nil, err
	}
	return variantClient{client, c.variant}, nil
}

type variantClient struct {
	*amqpClient
	*variant
}

func (c variantClient) Declare(_ context.Context, t Topology, queue int) error {
	args := amqp.Table{"x-queue-type": "quorum"}
	maps.Copy(args, c.queueArgs)
	if _, err := c.ch.QueueDeclare(t.Queue(queue), true, false, false, false, args); err != nil {
		return fmt.Errorf("declare queue %s: %w", t.Queue(queue), err)
	}
	return nil
}

// Consume starts each consumer on a channel of its own.
func (c variantClient) Consume(ctx context.Context, t Topology, queue int, delivered func(error)) error {
	surplus := c.surplus
	for i, args := range c.consumers {
		ch, err := c.conn.Channel()
		if err != nil {
			return fmt.Errorf("open a channel: %w", err)
		}
		if err := ch.Qos(Prefetch, 0, false); err != nil {
			return fmt.Errorf("set the prefetch count: %w", err)
		}
		deliveries, err := ch.Consume(t.Queue(queue), "", false, false, false, false, args)
		if err != nil {
			return fmt.Errorf("consume from %s: %w", t.Queue(queue), err)
		}
		go func() {
			for d := range deliveries {
				if surplus != nil {
					select {
					case <-surplus:
					case <-ctx.Done():
						return
					}
				}
				var err error
				if c.check != nil {
					err = c.check(i, &d)
				}
				delivered(errors.Join(err, d.Ack(false)))
			}
		}()
	}
	return nil
}

func (c variantClient) Publisher(t Topology, window int, confirmed func(error)) (PublishFunc, error) {
	if _, err := c.amqpClient.Publisher(t, window, confirmed); err != nil {
		return nil, err
	}
	return func(key string, body []byte) error {
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: messageID(c.sent), Body: body}
		if c.headers != nil {
			m.Headers = c.headers(c.sent)
		}
		c.sent++
		if c.surplus != nil {
			c.surplus <- struct{}{}
		}
		return c.ch.Publish("", key, false, false, m)
	}, nil
}
