package move

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	window     = 200 // limit on unconfirmed publishes, and on unacknowledged deliveries
	numberSize = 8
)

// Route is a publish destination. With the default exchange, Key is a queue name.
type Route struct{ VHost, Exchange, Key string }

// Counts summarizes a Ledger.
type Counts struct {
	Confirmed  int // publishes that the broker confirmed
	Received   int // distinct messages that were delivered
	Missing    int // confirmed but not delivered
	Duplicates int // repeated deliveries of a message
	Reordered  int // messages first delivered after a higher-numbered message
	Foreign    int // deliveries of messages that this ledger did not publish
}

// Ledger tracks the confirms and deliveries of a sequence of numbered, persistent messages. Its publishers and consumers reconnect
// automatically, so tests may kill brokers at any time. Unconfirmed messages are never resent, so only the brokers can cause duplicates.
type Ledger struct {
	Size int // body size in bytes; set it before publishing

	t        testing.TB
	mu       sync.Mutex
	messages []messageState // indexed by message number
	highest  uint64
	counts   Counts
	lastErr  error // latest connection error, reported on timeout
}

type messageState struct{ confirmed, received bool }

// NewLedger returns an empty ledger for messages of 128 bytes.
func NewLedger(t testing.TB) *Ledger { return &Ledger{t: t, Size: 128} }

// Counts returns the current counts.
func (l *Ledger) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// Publish publishes messages until n more of them are confirmed.
func (l *Ledger) Publish(b *Broker, r Route, n int) {
	l.t.Helper()
	goal := l.Counts().Confirmed + n
	defer l.start(b, r.VHost, func(ctx context.Context, ch *amqp.Channel) error {
		return l.publish(ctx, ch, r, func() int { return min(window, goal-l.Counts().Confirmed) }, 0)
	})()
	l.Await(func(c Counts) bool { return c.Confirmed >= goal })
}

// StartPublisher publishes until stop is called or the test ends. rate is the maximum number of messages per second.
func (l *Ledger) StartPublisher(b *Broker, r Route, rate int) (stop func()) {
	batch := min(max(rate/20, 1), window)
	return l.start(b, r.VHost, func(ctx context.Context, ch *amqp.Channel) error {
		return l.publish(ctx, ch, r, func() int { return batch }, time.Second*time.Duration(batch)/time.Duration(rate))
	})
}

// StartConsumer consumes a queue until stop is called or the test ends. The arguments may be nil.
func (l *Ledger) StartConsumer(b *Broker, vhost, queue string, arguments amqp.Table) (stop func()) {
	return l.start(b, vhost, func(ctx context.Context, ch *amqp.Channel) error {
		if err := ch.Qos(window, 0, false); err != nil {
			return err
		}
		deliveries, err := ch.ConsumeWithContext(ctx, queue, "", false, false, false, false, arguments)
		if err != nil {
			return err
		}
		for d := range deliveries {
			l.Record(d.Body)
			if err := d.Ack(false); err != nil {
				return err
			}
		}
		return fmt.Errorf("the consumer of %s ended", queue)
	})
}

// start calls session() in the background. After each failure, it reconnects and calls session() again.
func (l *Ledger) start(b *Broker, vhost string, session func(context.Context, *amqp.Channel) error) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			conn, ch, err := b.dial(vhost)
			if err == nil {
				err = session(ctx, ch)
				disconnect(conn)
			}
			if err == nil {
				return
			}
			l.mu.Lock()
			l.lastErr = err
			l.mu.Unlock()
			wait.Sleep(ctx, pollInterval)
		}
	})
	stop = func() { cancel(); running.Wait() }
	l.t.Cleanup(stop)
	return stop
}

// publish sends batches of messages and waits for each batch's confirms. next returns the size of the next batch, or 0 to stop.
func (l *Ledger) publish(ctx context.Context, ch *amqp.Channel, r Route, next func() int, interval time.Duration) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	for n := next(); n > 0 && ctx.Err() == nil; n = next() {
		began := time.Now()
		l.mu.Lock()
		first := len(l.messages)
		l.messages = append(l.messages, make([]messageState, n)...)
		l.mu.Unlock()
		confirms := make([]*amqp.DeferredConfirmation, n)
		for i := range confirms {
			body := make([]byte, max(l.Size, numberSize))
			binary.BigEndian.PutUint64(body, uint64(first+i))
			var err error
			if confirms[i], err = ch.PublishWithDeferredConfirm(r.Exchange, r.Key, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}); err != nil {
				return err
			}
		}
		for i, c := range confirms {
			acked, err := c.WaitContext(ctx)
			if err != nil {
				return err
			}
			if acked {
				l.confirm(first + i)
			}
		}
		wait.Sleep(ctx, interval-time.Since(began))
	}
	return nil
}

func (l *Ledger) confirm(number int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := &l.messages[number]
	m.confirmed = true
	l.counts.Confirmed++
	if !m.received {
		l.counts.Missing++
	}
}

// Record counts the delivery of a message. Only tests with consumers of their own need to call it.
func (l *Ledger) Record(body []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(body) != max(l.Size, numberSize) || binary.BigEndian.Uint64(body) >= uint64(len(l.messages)) {
		l.counts.Foreign++
		return
	}
	number := binary.BigEndian.Uint64(body)
	m := &l.messages[number]
	if m.received {
		l.counts.Duplicates++
		return
	}
	m.received = true
	l.counts.Received++
	if m.confirmed {
		l.counts.Missing--
	}
	if number < l.highest {
		l.counts.Reordered++
	}
	l.highest = max(l.highest, number)
}

// Await waits until done() returns true for the counts, and returns the counts. If progress stalls first, the test fails.
func (l *Ledger) Await(done func(Counts) bool) Counts {
	l.t.Helper()
	last, changed := l.Counts(), time.Now()
	for !done(last) {
		wait.Sleep(l.t.Context(), pollInterval/10)
		if now := l.Counts(); now != last {
			last, changed = now, time.Now()
		} else if time.Since(changed) > patience {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.t.Fatalf("no progress for %v at %+v; the last client error was: %v", patience, last, l.lastErr)
		}
	}
	return last
}

// AwaitReceived waits until n more distinct messages are delivered.
func (l *Ledger) AwaitReceived(n int) {
	l.t.Helper()
	goal := l.Counts().Received + n
	l.Await(func(c Counts) bool { return c.Received >= goal })
}

// CheckNoLoss waits until every confirmed message is delivered. The test fails if a message is lost, an unknown message arrives, or no
// message was confirmed. The caller must stop the publishers first, and must check duplicates and ordering itself.
func (l *Ledger) CheckNoLoss() Counts {
	l.t.Helper()
	c := l.Await(func(c Counts) bool { return c.Missing == 0 })
	if c.Confirmed == 0 || c.Foreign > 0 {
		l.t.Fatalf("got %+v, want confirmed messages and no foreign ones", c)
	}
	return c
}
