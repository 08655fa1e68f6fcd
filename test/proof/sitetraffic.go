package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	siteRate               = 300 // messages per second, from all clients together
	siteBodyBytes          = 256
	consumersPerConnection = 25
	reconnectDelay         = 200 * time.Millisecond
)

// siteTraffic publishes numbered messages to all queues of a site in turn. Half of the queues have a consumer. The others keep their
// messages until drain. Each client is one connection, which publishes on all its channels in turn.
type siteTraffic struct {
	queues []string
	addrs  []string
	ledger messageLedger

	draining    atomic.Bool
	disconnects atomic.Int64
	lastError   atomic.Value // the text of the error that caused the last disconnect
}

func (t *siteTraffic) consumers() int { return len(t.queues) / 2 }
func (t *siteTraffic) clients() int   { return t.consumers() / consumersPerConnection }
func (t *siteTraffic) channels() int  { return t.clients() * channelsPerConnection }

// run runs the clients until ctx ends. They start on all nodes evenly, and reconnect to a random node.
func (t *siteTraffic) run(ctx context.Context) error {
	return wait.Parallel(t.clients(), func(client int) error {
		for node := client % len(t.addrs); ; node = rand.IntN(len(t.addrs)) {
			err := t.runClient(ctx, client, t.addrs[node])
			if wait.Sleep(ctx, reconnectDelay) != nil {
				return nil
			}
			t.disconnects.Add(1)
			t.lastError.Store(err.Error())
		}
	})
}

// runClient runs one connection until it loses a channel or a consumer, and returns the reason.
func (t *siteTraffic) runClient(ctx context.Context, client int, addr string) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	channels, err := openChannels(ctx, addr, channelsPerConnection)
	if err != nil {
		return err
	}
	for i, ch := range channels {
		if err := ch.Confirm(false); err != nil {
			return fmt.Errorf("enable confirms: %w", err)
		}
		if i >= consumersPerConnection {
			continue
		}
		queue := 2 * (client*consumersPerConnection + i)
		deliveries, err := subscribe(ch, t.queues[queue])
		if err != nil {
			return err
		}
		running.Go(func() { cancel(t.consume(queue, deliveries)) })
	}
	period := time.Duration(t.clients()) * time.Second / siteRate
	next := time.Now().Add(rand.N(period)) // so that the clients do not publish at the same instant
	for i := 0; wait.Sleep(ctx, time.Until(next)) == nil; i, next = i+1, next.Add(period) {
		if t.draining.Load() {
			continue
		}
		number, body := t.ledger.add(), make([]byte, siteBodyBytes)
		binary.BigEndian.PutUint64(body, uint64(number))
		confirm, err := channels[i%len(channels)].PublishWithDeferredConfirm("", t.queues[number%len(t.queues)], false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
		if err != nil {
			t.ledger.resolve(number, false)
			return fmt.Errorf("publish: %w", err)
		}
		running.Go(func() {
			ack, err := confirm.WaitContext(ctx)
			t.ledger.resolve(number, ack && err == nil)
		})
	}
	return context.Cause(ctx)
}

// consume records and acknowledges deliveries until the subscription ends, and returns the reason.
func (t *siteTraffic) consume(queue int, deliveries <-chan amqp.Delivery) error {
	for d := range deliveries {
		if len(d.Body) == siteBodyBytes { // a truncated or misrouted message counts as missing
			if number := binary.BigEndian.Uint64(d.Body); number%uint64(len(t.queues)) == uint64(queue) {
				t.ledger.consume(number)
			}
		}
		if err := d.Ack(false); err != nil {
			return fmt.Errorf("acknowledge: %w", err)
		}
	}
	return fmt.Errorf("the consumer of %s was canceled or disconnected", t.queues[queue])
}

// drain stops publishing, adds the missing consumers, and waits until every confirmed message has been consumed.
func (t *siteTraffic) drain(ctx context.Context) error {
	t.draining.Store(true)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(ctx, drainLimit)
	defer cancel()
	err := wait.Parallel(fleetSize, func(i int) error {
		channels, err := openChannels(ctx, t.addrs[i%len(t.addrs)], 1)
		if err != nil {
			return err
		}
		for queue := 2*i + 1; queue < len(t.queues); queue += 2 * fleetSize {
			deliveries, err := subscribe(channels[0], t.queues[queue])
			if err != nil {
				return err
			}
			running.Go(func() { t.lastError.Store(t.consume(queue, deliveries).Error()) })
		}
		return nil
	})
	if err != nil {
		return err
	}
	return wait.Poll(ctx, 200*time.Millisecond, t.ledger.check)
}

// messageLedger records what has happened to each message. A message's number is its index.
type messageLedger struct {
	mu       sync.Mutex
	messages []messageRecord
}

type messageRecord struct {
	published           time.Time
	latency             time.Duration // from the publish until it was resolved
	resolved, confirmed bool          // a nack or a lost connection resolves a publish without confirming it
	deliveries          int
}

// add records a publish and returns its number.
func (l *messageLedger) add() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages = append(l.messages, messageRecord{published: time.Now()})
	return len(l.messages) - 1
}

func (l *messageLedger) resolve(number int, confirmed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := &l.messages[number]
	m.resolved, m.confirmed, m.latency = true, confirmed, time.Since(m.published)
}

func (l *messageLedger) consume(number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if number < uint64(len(l.messages)) {
		l.messages[number].deliveries++
	}
}

type messageCounts struct{ published, pending, confirmed, missing, duplicates int }

func (l *messageLedger) count() (c messageCounts) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.messages {
		c.published++
		c.duplicates += max(0, m.deliveries-1)
		if !m.resolved {
			c.pending++
		}
		if m.confirmed {
			c.confirmed++
			if m.deliveries == 0 {
				c.missing++
			}
		}
	}
	return c
}

// check returns an error unless every publish is resolved, and every confirmed message has been consumed.
func (l *messageLedger) check() error {
	switch c := l.count(); {
	case c.missing > 0 || c.pending > 0:
		return fmt.Errorf("%d confirmed messages were not consumed, and %d publishes still wait for a confirm", c.missing, c.pending)
	case c.confirmed == 0:
		return errors.New("no message was confirmed")
	}
	return nil
}

// timeSpan is the interval [from, to).
type timeSpan struct{ from, to time.Time }

// latencies returns the sorted confirm latencies of the messages that were published in the given spans.
func (l *messageLedger) latencies(spans ...timeSpan) (all []time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.messages {
		if m.confirmed && slices.ContainsFunc(spans, func(s timeSpan) bool { return !m.published.Before(s.from) && m.published.Before(s.to) }) {
			all = append(all, m.latency)
		}
	}
	slices.Sort(all)
	return all
}
