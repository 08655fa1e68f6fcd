package core_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
)

// fixture is a session with a queue named "q".
type fixture struct {
	*testing.T
	backend *coretest.Broker
	broker  *core.Broker
	client  *core.Client
	session *core.Session
	ctx     context.Context

	mu        sync.Mutex
	got       []core.Delivery
	cancelled []error
}

func withQueue(t *testing.T, configure func(*core.Config), run func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, backend: coretest.New(t)}
		cfg := f.backend.Config()
		if configure != nil {
			configure(&cfg)
		}
		f.broker = coretest.Run(t, cfg)
		f.client, f.ctx = coretest.Connect(t, f.broker, coretest.Conn{})
		var err error
		if f.session, err = f.client.NewSession(f.ctx, core.SessionOptions{Channel: 1}); err != nil {
			t.Fatal(err)
		}
		if _, err := f.session.DeclareQueue(f.ctx, core.QueueSpec{Name: "q"}); err != nil {
			t.Fatal(err)
		}
		run(f)
	})
}

func (f *fixture) Deliver(ds []core.Delivery) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.got = append(f.got, ds...)
}

func (f *fixture) Cancelled(_ *core.Consumer, reason error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cancelled = append(f.cancelled, reason)
}

func (f *fixture) put(bodies ...string) {
	for _, body := range bodies {
		f.backend.Put("/", "q", body)
	}
}

func (f *fixture) consume(o core.ConsumeOptions) *core.Consumer {
	f.Helper()
	k, err := f.session.Consume(f.ctx, "q", o, f)
	if err != nil {
		f.Fatal(err)
	}
	return k
}

// expect checks that the deliveries since the last call have the given bodies, and returns the deliveries.
func (f *fixture) expect(bodies ...string) []core.Delivery {
	f.Helper()
	f.client.Flush()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	got := f.got
	f.got = nil
	if !slices.EqualFunc(got, bodies, func(d core.Delivery, body string) bool { return string(d.Message.Body) == body }) {
		f.Fatalf("got %d deliveries, want %.20q", len(got), bodies)
	}
	return got
}

func (f *fixture) expectCancelled(reasons ...error) {
	f.Helper()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.EqualFunc(f.cancelled, reasons, errors.Is) {
		f.Fatalf("cancelled with %v, want %v", f.cancelled, reasons)
	}
}

func TestDeliveriesWaitForConsumerStartAndRespectThePrefetchLimit(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.put("a", "b", "c", "d", "e")
		k := f.consume(core.ConsumeOptions{Prefetch: 2})
		f.expect()
		k.Start()
		ds := f.expect("a", "b")
		if !k.Settle(ds[1].Tag, leader.Ack) || k.Settle(ds[1].Tag, leader.Ack) {
			f.Error("a delivery must be settled exactly once")
		}
		ds = f.expect("c")
		k.SettleThrough(ds[0].Tag, leader.Ack)
		ds = f.expect("d", "e")
		k.SettleNow(leader.Ack, ds[0].Tag)
		k.Settle(ds[1].Tag, leader.Requeue)
		if ds = f.expect("e"); !ds[0].MayBeDuplicate(time.Now()) {
			f.Error("a requeued message is not flagged")
		}
		if ch := f.broker.Channels("")[0]; ch.Consumers != 1 || ch.Unacked != 1 {
			f.Errorf("the channel lists %d consumers and %d unacknowledged messages", ch.Consumers, ch.Unacked)
		}
		if n := f.broker.Consumers()[0].Unacked; n == nil || *n != 1 {
			f.Error("the consumer does not list 1 unacknowledged message")
		}
	})
}

func TestByteCreditIsRestoredOnlyWhenADeliveryIsWrittenOrDiscarded(t *testing.T) {
	body := strings.Repeat("x", 100<<10)
	withQueue(t, func(c *core.Config) { c.DeliveryWindow = 100 << 10 }, func(f *fixture) {
		f.put(body, body, body)
		f.consume(core.ConsumeOptions{NoAck: true}).Start()
		ds := f.expect(body)
		var written core.Written
		written.Add(&ds[0])
		f.expect()
		written.Flush()
		ds = f.expect(body)
		ds[0].Discard()
		f.expect(body)
	})
}

func TestConsumerIsCancelledWhenItsOldestDeliveryIsOverdue(t *testing.T) {
	withQueue(t, func(c *core.Config) { c.ConsumerTimeout = time.Minute }, func(f *fixture) {
		k := f.consume(core.ConsumeOptions{})
		k.Start()
		f.put("a")
		first := f.expect("a")
		time.Sleep(40 * time.Second)
		f.put("b")
		k.Settle(first[0].Tag, leader.Ack)
		f.expect("b")
		time.Sleep(59 * time.Second)
		f.expectCancelled()
		time.Sleep(time.Second)
		f.expectCancelled(core.ErrAckTimeout)
		k.Close(leader.Requeue)
		f.consume(core.ConsumeOptions{}).Start()
		f.expect("b")
	})
}

func TestConsumerIsCancelledOnPermissionLossOrQueueDeletion(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.consume(core.ConsumeOptions{}).Start()
		f.backend.Allow(".*", ".*", "")
		f.broker.Revise("guest")
		synctest.Wait()
		if f.client.TakeWake() {
			f.client.Attend(f.ctx)
		}
		f.expectCancelled(auth.ErrRefused)
		f.put("a")
		f.expect()

		f.backend.Allow(".*", ".*", ".*")
		k := f.consume(core.ConsumeOptions{})
		if _, err := f.session.DeleteQueue(f.ctx, "q", false, false); err != nil {
			f.Fatal(err)
		}
		f.expectCancelled(auth.ErrRefused)
		k.Start()
		f.expectCancelled(auth.ErrRefused, leader.ErrNoQueue)
		if consumers := f.broker.Consumers(); len(consumers) > 0 {
			f.Errorf("%d consumers are still listed", len(consumers))
		}
	})
}

func TestShutdownAppliesPendingAcksAndRequeuesUnackedMessages(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.put("a", "b")
		k := f.consume(core.ConsumeOptions{})
		k.Start()
		k.Settle(f.expect("a", "b")[0].Tag, leader.Ack)
		if err := f.session.Shutdown(f.ctx, leader.Requeue); err != nil {
			f.Fatal(err)
		}
		ready, consumers, err := f.backend.Counts(f.ctx, f.backend.Queue("/", "q").ID)
		if ready != 1 || consumers != 0 || err != nil || f.broker.OpenChannels() != 0 {
			f.Errorf("%d ready, %d consumers, %d channels, error %v", ready, consumers, f.broker.OpenChannels(), err)
		}
	})
}
