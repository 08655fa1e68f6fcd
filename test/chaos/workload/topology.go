package workload

import (
	"context"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	topologyPeriod = 2 * time.Second
	// topologySlots limits the number of short-lived queues per node. With several slots, the workload keeps creating queues while earlier
	// publishes wait for a faulty node.
	topologySlots = 8
)

// slot identifies a reusable queue name. After a request with an unknown outcome, the slot switches to a new name by incrementing
// generation. That request may still take effect later, and must not hit a new queue with the same name.
type slot struct{ number, generation int }

// changeTopology creates queues and bindings through the other nodes. It then publishes to the new queues on an existing connection to the
// given node.
func (c *Clients) changeTopology(ctx context.Context, node int) {
	p := &publisher{Clients: c, name: fmt.Sprintf("topology-%d", node), node: node}
	defer p.waiters.Wait()
	var rounds sync.WaitGroup
	defer rounds.Wait()
	free := make(chan slot, topologySlots)
	for i := range topologySlots {
		free <- slot{number: i}
	}
	for round := 0; c.pace(ctx, topologyPeriod); round++ {
		if len(free) == 0 || p.connect(ctx) != nil {
			continue
		}
		s := <-free
		rounds.Go(func() {
			if !c.topologyRound(ctx, p, fmt.Sprintf("%s-%d-%d", p.name, s.number, s.generation), round) {
				s.generation++
			}
			free <- s
		})
	}
}

// topologyRound creates, uses and deletes one queue. It reports whether every request got a response.
func (c *Clients) topologyRound(ctx context.Context, p *publisher, name string, round int) bool {
	admin := c.after(p.node, 1+round%2)
	exchange, key, destinations := topicExchange, "newer."+name, []string{name}
	switch round % 3 {
	case 0:
		exchange, key = "", name
	case 1:
		// Use a key that also matches an older binding. This catches a node with stale bindings, which would route the message only to the
		// older queue and still confirm it.
		key, destinations = "older."+name, []string{name, olderQueue}
	}
	err := c.request(ctx, admin, func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{queueType: "quorum"}); err != nil || exchange == "" {
			return err
		}
		return ch.QueueBind(name, key, exchange, false, nil)
	})
	clean := err == nil
	if clean {
		r := p.publish(exchange, key, destinations...)
		if clean = r.wait(); clean {
			c.receive(ctx, admin, name, r.seq)
		}
	}
	return c.deleteQueue(ctx, admin, name, func(ch *amqp.Channel) error {
		if exchange == "" || !clean || round%4 < 2 {
			return nil
		}
		return ch.QueueUnbind(name, key, exchange, nil)
	}) && clean
}

// receive consumes from a queue until message seq arrives. After each failure, it tries the next node.
func (c *Clients) receive(ctx context.Context, node int, queue string, seq int) {
	for ok := true; ok; ok, node = sleep(ctx, retryDelay), c.after(node, 1) {
		if c.receiveThrough(ctx, node, queue, seq) {
			return
		}
	}
}

func (c *Clients) receiveThrough(ctx context.Context, node int, queue string, seq int) bool {
	s, err := c.dial(ctx, node)
	if err != nil {
		return false
	}
	defer s.close()
	sub, err := c.subscribe(s, node, queue, queue, prefetch, nil)
	if err != nil {
		return false
	}
	// Stay on one subscription. Resubscribing would cause requeues, and requeues count toward the delivery limit.
	for d := range sub.deliveries {
		found := sub.record(d).Seq == seq
		if err := d.Ack(false); err != nil || found {
			return found
		}
	}
	return false
}

// deleteQueue tries each node in turn until the queue is deleted. It reports whether the first attempt succeeded. The optional callback
// runs at the start of the first attempt.
func (c *Clients) deleteQueue(ctx context.Context, node int, name string, first func(*amqp.Channel) error) bool {
	for attempt := 0; ; attempt++ {
		err := c.request(ctx, c.after(node, attempt), func(ch *amqp.Channel) error {
			if attempt == 0 && first != nil {
				if err := first(ch); err != nil {
					return err
				}
			}
			_, err := ch.QueueDelete(name, false, false, false)
			return err
		})
		if err == nil {
			return attempt == 0
		}
		if !sleep(ctx, 5*retryDelay) {
			return false
		}
	}
}
