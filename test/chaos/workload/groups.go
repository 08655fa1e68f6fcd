package workload

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	groupedQueue = "grouped"
	groupKeys    = 3
	groupPeriod  = 150 * time.Millisecond
	// groupWork is a consumer's maximum processing time per message. It is long enough for another message with the same key to arrive.
	groupWork     = 400 * time.Millisecond
	groupLifetime = 6 * time.Second // maximum lifetime of a subscription
)

// groups returns the message groups workload. Its consumers repeatedly join and leave, and requeue some messages.
func (c *Clients) groups() feature {
	rng := rand.New(rand.NewPCG(c.seed, 0))
	f := feature{queues: []queue{{
		name: groupedQueue, home: 2, args: amqp.Table{"x-group-key": "header:group"},
		publisher: 1, period: groupPeriod, readers: on(history.Rules{Grouped: true}),
		customize: func(_ int, m *message) {
			m.key = fmt.Sprint("k", rng.IntN(groupKeys))
			m.Headers, m.Timestamp = amqp.Table{"group": m.key}, time.Now()
		},
	}}}
	if q := &f.queues[0]; c.Volume.Messages > 0 {
		q.period, q.backlog, q.args = 0, c.Volume.Messages, amqp.Table{"x-group-key": "correlation-id"}
		// Each block of 200 messages has 40 keys, so the consumers compete for the same keys. Every key appears in two blocks.
		q.customize = func(seq int, m *message) {
			m.key = fmt.Sprint((seq/200*40 + seq%40) % (q.backlog / 10))
			m.CorrelationId = m.key
		}
	}
	for i := range cmp.Or(c.Volume.Clients, 4) {
		node, rng := c.after(1, i), rand.New(rand.NewPCG(c.seed, uint64(1+i)))
		f.clients = append(f.clients, func(ctx context.Context) {
			c.reconnecting(ctx, node, func(s *session) { c.consumeGroups(ctx, s, node, rng) })
		})
	}
	return f
}

// consumeGroups runs one subscription, which ends in one of two ways. Either the consumer cancels and then finishes its unacknowledged
// messages, or it abandons the messages and the broker requeues them.
func (c *Clients) consumeGroups(ctx context.Context, s *session, node int, rng *rand.Rand) {
	sub, err := c.subscribe(s, node, groupedQueue, groupedQueue, 1+3*rng.IntN(2), nil)
	if err != nil {
		return
	}
	inbox, drop := sub.recordOnArrival(s)
	defer drop()
	leave := time.After(time.Duration(rng.Int64N(int64(groupLifetime))))
	for {
		select {
		case <-leave:
			if rng.IntN(2) == 0 || s.do(func(ch *amqp.Channel) error { return ch.Cancel(consumerTag, false) }) != nil {
				return
			}
		case d, ok := <-inbox:
			if !ok {
				s.close()
				return
			}
			work := 2 * c.Volume.perMessage()
			if time.Since(d.Timestamp) < 2*time.Second { // only recent messages get the full processing time, so that a backlog clears quickly
				work = groupWork
			}
			if work > 0 && !sleep(ctx, time.Duration(rng.Int64N(int64(work)))) {
				return
			}
			if rng.IntN(6) == 0 {
				err = d.Nack(false, true)
			} else {
				c.rec.Record(history.Event{Type: history.Ack, Client: d.event.Client, Seq: d.event.Seq, Queue: groupedQueue, Subscription: sub.id})
				err = d.Ack(false)
			}
			if err != nil {
				return
			}
		}
	}
}
