package workload

import (
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	transientMessages = 25 // messages per queue
	transientPeriod   = 300 * time.Millisecond
)

// useTransientQueues creates exclusive and non-durable queues alternately on one node. It publishes to them through the other nodes. A
// queue may be lost when its node fails, but the broker must then notify the consumer.
func (c *Clients) useTransientQueues(ctx context.Context, node int) {
	var publishers [2]*publisher
	for i := range publishers {
		through := c.after(node, 1+i)
		publishers[i] = &publisher{Clients: c, name: fmt.Sprintf("transient-%d-via-%d", node, through), node: through}
		defer publishers[i].waiters.Wait()
	}
	for round := 0; c.pace(ctx, transientPeriod); round++ {
		if s, err := c.dial(ctx, node); err == nil {
			c.transientRound(ctx, s, node, publishers[round/2%2], round)
			s.close()
		}
	}
}

func (c *Clients) transientRound(ctx context.Context, s *session, node int, p *publisher, round int) {
	exclusive, name := false, fmt.Sprintf("transient-%d-%d", node, round)
	if round%2 == 0 {
		exclusive, name = true, fmt.Sprintf("exclusive-%d-%d", node, round)
	}
	err := s.do(func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, false, !exclusive, exclusive, false, nil)
		return err
	})
	if err != nil {
		return
	}
	closed := s.NotifyClose(make(chan *amqp.Error, 1))
	sub, err := c.subscribe(s, node, name, name, prefetch, nil)
	if err != nil {
		return
	}
	c.rec.Record(history.Event{Type: history.Declare, Queue: name, Rules: &history.Rules{Ordered: true}})

	// The consumer runs concurrently with the publisher, so that deliveries are recorded without delay.
	received, ended := make(chan int, transientMessages), make(chan struct{})
	using, finish := context.WithCancel(ctx)
	defer func() { finish(); s.close(); <-ended }()
	go func() {
		defer close(ended)
		for d := range sub.deliveries {
			select {
			case received <- sub.record(d).Seq:
			case <-using.Done():
			}
			d.Ack(false) // fails only if the channel is closed, and then the deliveries stop too
		}
		if using.Err() == nil {
			reason := "the consumer was canceled"
			if s.IsClosed() {
				reason = fmt.Sprint(<-closed)
			}
			c.rec.Record(history.Event{Type: history.QueueLost, Queue: name, Node: node, Detail: reason})
		}
	}()
	for i := 0; i < transientMessages && c.pace(ctx, transientPeriod); i++ {
		if p.connect(ctx) != nil {
			continue
		}
		r := p.publish("", name, name)
		for waiting := r.wait(); waiting; {
			select {
			case seq := <-received:
				waiting = seq != r.seq
			case <-ended:
				return
			}
		}
	}
}
