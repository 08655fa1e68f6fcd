package workload

import (
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	browsedQueue = "browsed"
	browseCount  = 20 // maximum number of messages that one browser reads
	browseTime   = 3 * time.Second
)

// selectors returns a workload in which filtered consumers share a queue and a stream. Another client browses a backlog. The history models
// each filter as a separate queue, so a non-matching delivery is reported as unexpected.
func (c *Clients) selectors() feature {
	colors := []string{"red", "green", "blue"}
	paint := func(name string) func(int, *message) {
		return func(seq int, m *message) {
			color := colors[seq%len(colors)]
			m.Headers, m.destinations = amqp.Table{"color": color, "x-stream-filter-value": color}, []string{name + "/" + color}
		}
	}
	filter := func(color string) amqp.Table { return amqp.Table{"x-filter": fmt.Sprintf("color = '%s'", color)} }
	filtered := history.Rules{Ordered: true, Stream: "selected-stream", Filtered: true}
	f := feature{queues: []queue{
		{name: "selected", home: 1, publisher: 3, period: slowPeriod, customize: paint("selected"), readers: []reader{
			{name: "selected/red", nodes: []int{2}, args: filter("red"), rules: history.Rules{Ordered: true}},
			{name: "selected/green", nodes: []int{1, 3}, args: filter("green")},
			// The blue messages are not consumed until the final drain, so they pile up at the head. They must not block other messages.
			{name: "selected/blue", nodes: []int{2}, args: filter("blue"), rules: history.Rules{Ordered: true, Deferred: true}},
		}},
		{name: "selected-stream", home: 2, args: amqp.Table{queueType: "stream"}, publisher: 1, period: slowPeriod, customize: paint("selected-stream"), readers: []reader{
			{name: "selected-stream/red", nodes: []int{1}, args: filter("red"), rules: filtered},
			{name: "selected-stream/green", nodes: []int{2}, args: filter("green"), rules: filtered},
			{name: "selected-stream/blue", nodes: []int{3}, args: amqp.Table{"x-stream-filter": "blue"}, rules: filtered},
		}},
		// The delivery limit of 1 checks that browsing does not count as a delivery. If it did, the queue would drop messages.
		{name: browsedQueue, home: 3, args: amqp.Table{queueType: "quorum", "x-delivery-limit": 1}, publisher: 2, period: time.Second,
			readers: on(history.Rules{Ordered: true, Deferred: true}, 1)},
	}}
	f.clients = append(f.clients, func(ctx context.Context) {
		for node := 1; c.pace(ctx, time.Second); node = c.after(node, 1) {
			c.browse(ctx, node)
		}
	})
	return f
}

// browse reads the first messages of the queue. Its responses alternate among acknowledge, reject and requeue.
func (c *Clients) browse(ctx context.Context, node int) {
	ctx, cancel := context.WithTimeout(ctx, browseTime)
	defer cancel()
	s, err := c.dial(ctx, node)
	if err != nil {
		return
	}
	defer s.drop()
	sub, err := c.subscribe(s, node, browsedQueue, browsedQueue, browseCount/4, amqp.Table{"x-browse": true})
	if err != nil {
		return
	}
	for i := range browseCount {
		d, ok := <-sub.deliveries
		if !ok || c.isDraining() {
			return
		}
		c.recordMessage(history.Event{Type: history.Browse, Queue: browsedQueue, Node: node, Subscription: sub.id}, d.Body)
		if i%3 == 0 {
			err = d.Ack(false)
		} else {
			err = d.Reject(i%3 == 1)
		}
		if err != nil {
			return
		}
	}
}
