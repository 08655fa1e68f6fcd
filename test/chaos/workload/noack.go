package workload

import (
	"context"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	noAckQueue = "no-ack"
	// noAckPeriod is short, so that most faults of the leader fall between a delivery and the commit of its removal.
	noAckPeriod = 30 * time.Millisecond
)

// noAck returns the workload of a queue whose no-ack consumers wait for each message. One of them is on the preferred leader.
func (c *Clients) noAck() feature {
	return feature{
		queues: []queue{
			{name: noAckQueue, home: 2, publisher: 1, period: noAckPeriod, readers: []reader{{rules: history.Rules{NoAck: true, Ordered: true}}}},
		},
		clients: []func(context.Context){
			func(ctx context.Context) { c.consumeNoAck(ctx, 2) },
			func(ctx context.Context) { c.consumeNoAck(ctx, 3) },
		},
	}
}

func (c *Clients) consumeNoAck(ctx context.Context, node int) {
	c.reconnecting(ctx, node, func(s *session) {
		sub := &subscription{Clients: c, id: int(c.subscriptions.Add(1)), node: node, name: noAckQueue}
		err := s.do(func(ch *amqp.Channel) (err error) {
			sub.deliveries, err = ch.Consume(noAckQueue, consumerTag, true, false, false, false, nil)
			return err
		})
		if err != nil {
			return
		}
		for d := range sub.deliveries {
			sub.record(d)
		}
	})
}
