package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/internal/wait"
)

// Flow is a publisher and a consumer of one existing queue, for a test that injects its own faults. It has its own untimed history, which
// Finish checks.
type Flow struct {
	*flow
	// Finish stops both clients and returns the violations in the history. Messages can count as lost only after Drain.
	Finish func() error

	stopPublisher, stopConsumer func()
}

// NewFlow returns a flow whose clients fail over between the given addresses. Publish and Consume start them.
func NewFlow(addrs []string, cfg FlowConfig) *Flow {
	var recorded bytes.Buffer
	rec := history.NewRecorder(&recorded)
	rec.Record(history.Event{Type: history.Start, Untimed: true})
	rec.Record(history.Event{Type: history.Declare, Queue: cfg.Queue, Rules: &history.Rules{Flow: true}})
	f := &Flow{flow: New(rec, addrs, nil, 0).newFlow(cfg), stopPublisher: func() {}, stopConsumer: func() {}}
	f.Finish = sync.OnceValue(func() error {
		f.stopPublisher()
		f.stopConsumer()
		rec.Record(history.Event{Type: history.End})
		flushErr := rec.Flush()
		events, err := history.Read(&recorded)
		return errors.Join(flushErr, err, history.Judge(events).Err())
	})
	return f
}

func start(ctx context.Context, node int, client func(context.Context, int)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { client(ctx, node) })
	return func() { cancel(); running.Wait() }
}

// Publish starts the publisher on addrs[first]. Call it only once.
func (f *Flow) Publish(ctx context.Context, first int) {
	f.stopPublisher = start(ctx, first+1, f.publish)
}

// StopPublishing drops the publisher's connection.
func (f *Flow) StopPublishing() { f.stopPublisher() }

// Consume starts the consumer on addrs[first]. A running consumer first acknowledges its deliveries and disconnects.
func (f *Flow) Consume(ctx context.Context, first int) {
	f.stopConsumer()
	f.stopConsumer = start(ctx, first+1, f.consume)
}

// Count returns the current totals.
func (f *Flow) Count() (count FlowCount) {
	f.update(func(n *FlowCount) { count = *n })
	return count
}

// LongestGap returns the longest time without a confirm since the previous call.
func (f *Flow) LongestGap() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	gap := max(f.longestGap, time.Since(f.lastConfirm))
	f.longestGap, f.lastConfirm = 0, time.Now()
	return gap
}

// Await waits until the totals satisfy done(). The error names what it was waiting for.
func (f *Flow) Await(ctx context.Context, what string, done func(FlowCount) bool) error {
	return wait.Poll(ctx, failoverDelay, func() error {
		if n := f.Count(); !done(n) {
			return fmt.Errorf("%s: still waiting for %s at %+v", f.Queue, what, n)
		}
		return nil
	})
}

// AwaitConfirms waits for n more confirms, including one for a message that has not been sent yet.
func (f *Flow) AwaitConfirms(ctx context.Context, n int) error {
	before := f.Count()
	return f.Await(ctx, fmt.Sprint(n, " more confirms"), func(now FlowCount) bool {
		return now.Confirmed >= before.Confirmed+n && now.NewestConfirmed > before.Sent
	})
}

// AwaitDeliveries waits until every confirmed message has been delivered.
func (f *Flow) AwaitDeliveries(ctx context.Context) error {
	return f.Await(ctx, "the delivery of all confirmed messages", func(FlowCount) bool { return f.c.rec.Undelivered() == 0 })
}

// Drain stops the publisher and waits for the deliveries. A confirmed message that has not arrived when ctx ends is a violation.
func (f *Flow) Drain(ctx context.Context) error {
	f.stopPublisher()
	err := f.AwaitDeliveries(ctx)
	f.c.rec.Record(history.Event{Type: history.Checkpoint, Since: f.c.rec.Now(), Final: true})
	return err
}

// Conn is an AMQP connection whose socket can be closed without the close handshake.
type Conn struct {
	*amqp.Connection
	Drop func()
}

// OpenChannel connects to addr as guest and opens a channel. The connection outlives ctx.
func OpenChannel(ctx context.Context, addr string, heartbeat time.Duration) (*Conn, *amqp.Channel, error) {
	s, err := New(nil, []string{addr}, nil, 0).open(context.WithoutCancel(ctx), 1, "", heartbeat)
	if err != nil {
		return nil, nil, fmt.Errorf("open a channel on %s: %w", addr, err)
	}
	return &Conn{s.conn, s.drop}, s.Channel, nil
}
