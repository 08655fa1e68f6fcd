package amqp091_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire"
)

// flowObserver captures a listener's metrics and log output.
type flowObserver struct {
	stats stats.Node
	mu    sync.Mutex
	log   strings.Builder
}

func (o *flowObserver) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.log.Write(p)
}

func (o *flowObserver) lines(text string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return strings.Count(o.log.String(), text)
}

func (o *flowObserver) attach(cfg *amqptest.Config) {
	cfg.Stats, cfg.Logger = &o.stats, slog.New(slog.NewTextHandler(o, nil))
}

// slowLease is a lease that becomes valid when the test closes slowLease.renewed.
type slowLease struct {
	lapsed, renewed chan struct{}
}

func closed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (l slowLease) Covers(time.Time) bool              { return !closed(l.lapsed) || closed(l.renewed) }
func (l slowLease) AwaitVisible(context.Context) error { return nil }
func (l slowLease) Await(context.Context, time.Time) error {
	<-l.renewed
	return nil
}
func (l slowLease) AwaitUnlessOffline(ctx context.Context, t time.Time) error { return l.Await(ctx, t) }

func waitInPublish(b *coretest.Broker, block func()) {
	b.OnPublish = func(ctx context.Context, _ *queue.Message) error {
		wait, began := confirm.WaitOf(ctx), time.Now()
		wait.Begin(&began)
		defer wait.End()
		block()
		return nil
	}
}

func TestEveryCauseOfPublisherBackpressureIsReported(t *testing.T) {
	for name, tt := range map[string]struct {
		cause stats.WaitCause
		begin func(b *coretest.Broker, c *amqptest.Client, lease slowLease) (end func())
	}{
		"full publish buffer": {stats.WaitQueue, func(b *coretest.Broker, c *amqptest.Client, _ slowLease) func() {
			room := make(chan struct{})
			waitInPublish(b, func() { <-room })
			go fill(c, 1, "q", 0, 1)
			return func() { close(room) }
		}},
		"many short waits": {stats.WaitQueue, func(b *coretest.Broker, c *amqptest.Client, _ slowLease) func() {
			waitInPublish(b, func() { time.Sleep(50 * time.Millisecond) })
			go fill(c, 1, "q", 0, 110)
			return func() {}
		}},
		"one outstanding confirm": {stats.WaitQueue, func(b *coretest.Broker, c *amqptest.Client, _ slowLease) func() {
			c.Send(1, &wire.ConfirmSelect{})
			amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
			b.HoldConfirms()
			fill(c, 1, "q", 0, 1)
			return func() {
				b.ReleaseConfirms(nil, 1)
				amqptest.Expect[*wire.BasicAck](c, 1)
			}
		}},
		"a publish without confirms": {stats.WaitQueue, func(b *coretest.Broker, c *amqptest.Client, _ slowLease) func() {
			b.HoldConfirms()
			fill(c, 1, "q", 0, 1)
			return func() { b.ReleaseConfirms(nil, 1) }
		}},
		"a commit": {stats.WaitQueue, func(b *coretest.Broker, c *amqptest.Client, _ slowLease) func() {
			c.Send(1, &wire.TxSelect{})
			amqptest.Expect[*wire.TxSelectOk](c, 1)
			b.HoldConfirms()
			fill(c, 1, "q", 0, 1)
			time.Sleep(2 * time.Second)
			c.Send(1, &wire.TxCommit{})
			return func() {
				b.ReleaseConfirms(nil, 1)
				amqptest.Expect[*wire.TxCommitOk](c, 1)
			}
		}},
		"no metadata lease": {stats.WaitMetadata, func(_ *coretest.Broker, c *amqptest.Client, lease slowLease) func() {
			close(lease.lapsed)
			go fill(c, 1, "q", 0, 1)
			return func() { close(lease.renewed) }
		}},
		"unread returns": {stats.WaitClient, func(_ *coretest.Broker, c *amqptest.Client, _ slowLease) func() {
			const n = 40
			frames := wire.AppendMethodFrame(nil, 1, &wire.BasicPublish{RoutingKey: "nowhere", Mandatory: true})
			frames = wire.AppendContent(frames, 1, 4096, wire.ClassBasic, []byte{0, 0}, make([]byte, 100<<10))
			go func() {
				for range n {
					c.Write(frames)
				}
			}()
			return func() {
				for range n {
					amqptest.Expect[*wire.BasicReturn](c, 1)
					c.Message()
				}
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var seen flowObserver
			var lease slowLease
			bubble(t, func(t *testing.T, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
				c.Declare(1, &wire.QueueDeclare{Queue: "q"})
				waits := &seen.stats.Waits[tt.cause]
				end := tt.begin(b, c, lease)
				time.Sleep(5100 * time.Millisecond)
				if i := l.Connections("")[0]; i.State != "flow" || i.Blocked == "" {
					t.Errorf("state %q with reason %q, want flow with a reason", i.State, i.Blocked)
				}
				if n, waited := waits.Connections.Load(), time.Duration(waits.Nanoseconds.Load()); n != 1 || waited < 4*time.Second || waited > 5100*time.Millisecond {
					t.Errorf("the metrics show %d connections and %v, want 1 and about 5s", n, waited)
				}
				if n := seen.lines(`"publisher under flow control"`); n != 1 || seen.lines("cause="+tt.cause.String()) != 1 {
					t.Errorf("logged %d times, want once with cause %v", n, tt.cause)
				}
				end()
				time.Sleep(2 * time.Second)
				if i := l.Connections("")[0]; i.State != "running" || i.Blocked != "" || waits.Connections.Load() != 0 || seen.lines("flow control ended") != 1 {
					t.Errorf("after the wait: state %q, reason %q, %d waiting, log:\n%s", i.State, i.Blocked, waits.Connections.Load(), &seen.log)
				}
			}, seen.attach, func(cfg *amqptest.Config) {
				lease = slowLease{make(chan struct{}), make(chan struct{})}
				cfg.Lease = lease
			})
		})
	}
}

func TestUndelayedPublisherIsNotInFlowState(t *testing.T) {
	var seen flowObserver
	bubble(t, func(t *testing.T, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Send(1, &wire.ConfirmSelect{})
		amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
		b.HoldConfirms()
		for tag := uint64(1); tag <= 100; tag++ { // one confirm is outstanding at every moment
			fill(c, 1, "q", 0, 1)
			time.Sleep(70 * time.Millisecond)
			if state := l.Connections("")[0].State; state != "running" {
				t.Fatalf("state %q at publish %d", state, tag)
			}
			b.ReleaseConfirms(nil, tag)
			amqptest.Expect[*wire.BasicAck](c, 1)
		}
		if seen.lines("flow control") > 0 {
			t.Errorf("flow control was logged:\n%s", &seen.log)
		}
	}, seen.attach)
}
