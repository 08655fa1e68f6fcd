package workload

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	// flowHeartbeat is the shortest interval that AMQP allows, so that a client soon leaves a paused node.
	flowHeartbeat = time.Second
	flowPrefetch  = 200
	// failoverDelay is the pause before a client of a flow tries the next node.
	failoverDelay = 20 * time.Millisecond
	// catchUp limits the burst after a stall to this much time's worth of messages.
	catchUp = 100 * time.Millisecond
)

// FlowConfig describes the traffic of a flow.
type FlowConfig struct {
	Queue  string
	Rate   int // messages per second
	Window int // maximum number of unconfirmed messages
	Size   int // approximate size of a body, in bytes
}

// FlowCount holds the totals of a flow.
type FlowCount struct {
	Sent, Confirmed, Deliveries int
	NewestConfirmed             int // the highest confirmed sequence number; messages are numbered from 1
	Disconnects                 int // connections that the publisher or the consumer lost
}

// flow is a publisher at a fixed rate and a consumer of one queue. Unlike the other AMQP clients, both fail over to another node.
type flow struct {
	FlowConfig
	c       *Clients
	client  string // the publisher's name, without spaces, which separate the fields of a body
	padding []byte

	mu          sync.Mutex
	count       FlowCount
	lastConfirm time.Time
	longestGap  time.Duration
}

func (c *Clients) newFlow(cfg FlowConfig) *flow {
	client := strings.ReplaceAll(cfg.Queue, " ", "_")
	padding := bytes.Repeat([]byte("."), max(0, cfg.Size-len(body(client, 1))))
	return &flow{FlowConfig: cfg, c: c, client: client, padding: padding, lastConfirm: time.Now()}
}

// failover returns a workload of 1,000 messages per second. Each node leads one queue, and serves the publisher of a second queue and the
// consumer of a third, so the first fault hits all three roles.
func (c *Clients) failover() feature {
	f := feature{queues: []queue{{name: "flow-backlog", home: 1, publisher: 2, period: 10 * time.Millisecond,
		readers: on(history.Rules{Ordered: true, Deferred: true}, 3)}}}
	for home := 1; home <= 3; home++ {
		w := c.newFlow(FlowConfig{Queue: fmt.Sprint("flow-", home), Rate: 300, Window: 1500, Size: 256})
		f.queues = append(f.queues, queue{name: w.Queue, home: home, readers: on(history.Rules{Flow: true, Measured: true})})
		f.clients = append(f.clients, func(ctx context.Context) {
			c.rec.Record(history.Event{Type: history.Publisher, Client: w.client})
			w.publish(ctx, c.after(home, 1))
		}, func(ctx context.Context) { w.consume(ctx, c.after(home, 2)) })
	}
	return f
}

func (f *flow) update(change func(*FlowCount)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.count)
}

// publish runs the publisher, starting on the given node, until ctx ends or the final drain starts.
func (f *flow) publish(ctx context.Context, node int) {
	p := &publisher{Clients: f.c, name: f.client, customize: func(_ int, m *message) { m.Body = append(m.Body, f.padding...) }}
	defer p.waiters.Wait()
	window := make(chan struct{}, f.Window)
	for p.node = node; f.c.pace(ctx, failoverDelay); p.node = f.c.after(p.node, 1) {
		var err error
		if p.session, err = f.c.open(ctx, p.node, "", flowHeartbeat); err != nil {
			continue
		}
		if p.session.do(func(ch *amqp.Channel) error { return ch.Confirm(false) }) != nil {
			p.session.drop()
			continue
		}
		for next := time.Now(); p.isOpen(); next = next.Add(time.Second / time.Duration(f.Rate)) {
			if next = next.Add(max(0, time.Since(next)-catchUp)); !f.c.pace(ctx, time.Until(next)) {
				return
			}
			window <- struct{}{} // a closed connection empties the window
			f.update(func(n *FlowCount) { n.Sent++ })
			r := p.publish("", f.Queue, f.Queue)
			p.waiters.Go(func() {
				if r.wait() {
					f.countConfirm(r.seq)
				}
				<-window
			})
		}
		if ctx.Err() == nil {
			f.update(func(n *FlowCount) { n.Disconnects++ })
		}
	}
}

func (f *flow) countConfirm(seq int) {
	f.update(func(n *FlowCount) {
		n.Confirmed, n.NewestConfirmed = n.Confirmed+1, max(n.NewestConfirmed, seq)
		f.longestGap, f.lastConfirm = max(f.longestGap, time.Since(f.lastConfirm)), time.Now()
	})
}

// consume runs the consumer, starting on the given node, until ctx ends. It tries the nodes in the opposite order to the publisher, so
// that the two do not end up following each other.
func (f *flow) consume(ctx context.Context, node int) {
	for ; sleep(ctx, failoverDelay); node = f.c.after(node, len(f.c.hosts)-1) {
		if s, err := f.c.open(context.WithoutCancel(ctx), node, "", flowHeartbeat); err == nil {
			f.consumeOn(ctx, s, node)
			s.close()
		}
	}
}

// consumeOn runs one subscription. When ctx ends, it cancels the subscription and acknowledges the remaining deliveries.
func (f *flow) consumeOn(ctx context.Context, s *session, node int) {
	canceled := s.NotifyCancel(make(chan string, 1))
	sub, err := f.c.subscribe(s, node, f.Queue, f.Queue, flowPrefetch, nil)
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() {
		if s.do(func(ch *amqp.Channel) error { return ch.Cancel(consumerTag, false) }) != nil {
			s.drop()
		}
	})()
	for d := range sub.deliveries {
		d.Body = bytes.TrimSuffix(d.Body, f.padding) // with damaged padding, the body is recorded as corrupt
		sub.record(d)
		f.update(func(n *FlowCount) { n.Deliveries++ })
		if d.Ack(false) != nil {
			s.drop()
		}
	}
	if len(canceled) > 0 {
		f.c.rec.Record(history.Event{Type: history.ConsumerCanceled, Queue: f.Queue, Node: node})
	} else if ctx.Err() == nil {
		f.update(func(n *FlowCount) { n.Disconnects++ })
	}
}
