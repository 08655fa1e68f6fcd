package workload

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// Prefetch counts. With a small count, the consumers of a shared queue take turns.
const (
	prefetch      = 20
	drainPrefetch = 500
)

const (
	// consumerTag can be constant, because a channel has at most one consumer.
	consumerTag = "chaos"
	// attemptHeader holds history.Event.Attempt.
	attemptHeader = "attempt"
	// A publisher whose name ends in largeSuffix alternates between bodies of largeBytes and twice that. Both exceed a jumbo frame.
	largeSuffix = "-large"
	largeBytes  = 12 << 10
	// workPeriod is how long a consumer with periodic pauses consumes before each pause.
	workPeriod = 4 * time.Second
)

// body builds a message body from the client name, the sequence number and a checksum of both.
func body(client string, seq int) []byte {
	name := fmt.Appendf(nil, "%s %d ", client, seq)
	b := fmt.Appendf(name, "%x", sha256.Sum256(name))
	if strings.HasSuffix(client, largeSuffix) {
		return bytes.Repeat(b, largeBytes<<(seq&1)/len(b)+1)
	}
	return b
}

// publisher publishes with confirms through one node, and reconnects when it has to.
type publisher struct {
	*Clients
	name  string
	node  int
	vhost string
	// customize, if set, changes each message before it is sent.
	customize func(seq int, m *message)

	mu      sync.Mutex // ensures that messages are sent in sequence number order
	session *session
	seq     int
	waiters sync.WaitGroup
}

// message is a message that is about to be published.
type message struct {
	amqp.Publishing
	destinations []string // expected destination queues, as named in the history
	key          string   // its message group
	due          time.Duration
}

// receipt tracks a publish that is waiting for the broker's confirm or nack.
type receipt struct {
	seq       int
	done      chan struct{}
	confirmed atomic.Bool
}

// wait blocks until the broker responds or the publisher's connection closes. It reports whether the message was confirmed.
func (r *receipt) wait() bool {
	<-r.done
	return r.confirmed.Load()
}

// connect opens the publisher's connection if necessary. Only one goroutine calls connect. It does not hold p.mu while dialing, because the
// simulator's clock stops while any goroutine waits for a mutex.
func (p *publisher) connect(ctx context.Context) error {
	if p.isOpen() {
		return nil
	}
	s, err := p.dialVHost(ctx, p.node, p.vhost)
	if err != nil {
		return err
	}
	if err := s.do(func(ch *amqp.Channel) error { return ch.Confirm(false) }); err != nil {
		s.drop()
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.session = s
	return nil
}

// isOpen reports whether the connection is open. It discards a closed connection.
func (p *publisher) isOpen() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.session != nil && p.session.IsClosed() {
		p.session.drop()
		p.session = nil
	}
	return p.session != nil
}

// publish sends one message on the open connection and does not wait for the confirm.
func (p *publisher) publish(exchange, key string, destinations ...string) *receipt {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seq++
	r := &receipt{seq: p.seq, done: make(chan struct{})}
	if p.session == nil {
		close(r.done)
		return r
	}
	m := message{Publishing: amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body(p.name, r.seq)}, destinations: destinations}
	if p.customize != nil {
		p.customize(r.seq, &m)
	}
	m.Headers = p.withTrace(m.Headers)
	p.rec.Record(history.Event{Type: history.Publish, Client: p.name, Seq: r.seq, Node: p.node, Queues: m.destinations, Key: m.key, Due: m.due})
	answer, err := p.session.PublishWithDeferredConfirm(exchange, key, false, false, m.Publishing)
	p.waiters.Go(func() {
		defer close(r.done)
		outcome := history.Unconfirmed
		if err == nil && answer.Wait() {
			outcome = history.Confirm
			r.confirmed.Store(true)
		}
		p.rec.Record(history.Event{Type: outcome, Client: p.name, Seq: r.seq})
	})
	return r
}

func (c *Clients) publishSteadily(ctx context.Context, q queue) {
	p := &publisher{Clients: c, name: q.name, node: q.publisher, vhost: q.vhost, customize: q.customize}
	defer p.waiters.Wait()
	for c.pace(ctx, q.period) {
		if p.connect(ctx) != nil {
			continue
		}
		r := p.publish("", q.name, q.destinations()...)
		for waiting := q.oneAtATime && r.wait(); waiting && sleep(ctx, retryDelay); {
			waiting = !c.rec.Delivered(q.name, r.seq, q.alsoIn)
		}
	}
}

// subscription is one basic.consume.
type subscription struct {
	*Clients
	id, node   int
	name       string // the queue's name in the history
	prefetch   int
	deliveries <-chan amqp.Delivery
}

func (c *Clients) subscribe(s *session, node int, queue, name string, prefetch int, args amqp.Table) (*subscription, error) {
	sub := &subscription{Clients: c, id: int(c.subscriptions.Add(1)), node: node, name: name, prefetch: prefetch}
	return sub, s.do(func(ch *amqp.Channel) (err error) {
		if err = ch.Qos(prefetch, 0, false); err == nil {
			sub.deliveries, err = ch.Consume(queue, consumerTag, false, false, false, false, args)
		}
		return err
	})
}

// record adds a delivery to the history and returns the event.
func (s *subscription) record(d amqp.Delivery) history.Event {
	e := history.Event{Type: history.Deliver, Queue: s.name, Node: s.node, Subscription: s.id, Redelivered: d.Redelivered, Serial: s.prefetch == 1}
	e.Attempt, _ = d.Headers[attemptHeader].(int64)
	e.Offset, _ = d.Headers["x-stream-offset"].(int64)
	return s.recordMessage(e, d.Body)
}

// recorded pairs a delivery with its history event.
type recorded struct {
	amqp.Delivery
	event history.Event
}

// recordOnArrival records each delivery immediately, even while the consumer is busy. The history then shows the true arrival times and all
// unacknowledged messages. The returned drop function closes the session and waits for the recording to finish.
func (s *subscription) recordOnArrival(on *session) (inbox <-chan recorded, drop func()) {
	arrived := make(chan recorded, prefetch)
	go func() {
		defer close(arrived)
		for d := range s.deliveries {
			arrived <- recorded{d, s.record(d)}
		}
	}()
	return arrived, func() {
		on.drop()
		for range arrived {
		}
	}
}

// recordMessage identifies a message by its payload, records e for that message, and returns the event.
func (c *Clients) recordMessage(e history.Event, payload []byte) history.Event {
	if _, err := fmt.Sscan(string(payload), &e.Client, &e.Seq); err != nil || !bytes.Equal(payload, body(e.Client, e.Seq)) {
		e.Type, e.Detail = history.Corrupt, fmt.Sprintf("%.200q", payload)
	}
	c.rec.Record(e)
	return e
}

func (c *Clients) consumeSteadily(ctx context.Context, q queue, r reader, node int) {
	credit := prefetch
	if r.breaks > 0 {
		credit = 1
	}
	if r.rules.Deferred && !r.early {
		credit = drainPrefetch
		select {
		case <-c.stopping:
		case <-ctx.Done():
			return
		}
	}
	var nextOffset int64
	lastBreak := time.Now()
	c.reconnectingVHost(ctx, node, q.vhost, func(s *session) {
		args := amqp.Table{}
		maps.Copy(args, r.args)
		if r.rules.Stream != "" {
			args["x-stream-offset"] = nextOffset
		}
		sub, err := c.subscribe(s, node, q.name, r.name, credit, args)
		if err != nil {
			return
		}
		for d := range sub.deliveries {
			nextOffset = sub.record(d).Offset + 1
			if r.breaks > 0 && time.Since(lastBreak) > workPeriod && !c.isDraining() {
				sleep(ctx, r.breaks)
				lastBreak = time.Now()
			}
			if r.reject {
				err = d.Reject(false)
			} else {
				err = d.Ack(false)
			}
			if err != nil {
				return
			}
		}
	})
}
