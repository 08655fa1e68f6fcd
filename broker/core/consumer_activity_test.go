package core_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestActivityFollowsTheSettlements(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		k, err := f.session.Consume(f.ctx, "q", core.ConsumeOptions{Prefetch: 10}, f)
		if err != nil {
			t.Fatal(err)
		}
		k.Start()
		expect := func(after time.Duration, want core.ConsumerActivity) {
			t.Helper()
			synctest.Wait()
			time.Sleep(after)
			got := f.broker.ConsumerActivities(func(*core.ConsumerActivity) bool { return true })[0]
			if got.Held != want.Held || got.Silent != want.Silent || got.Usual != want.Usual || got.Refused != want.Refused {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		expect(time.Hour, core.ConsumerActivity{})
		f.put("a", "b", "c")
		expect(16*time.Second, core.ConsumerActivity{Held: 3, Silent: 16 * time.Second})
		k.SettleNow(leader.Reject, 1, 2)
		expect(time.Second, core.ConsumerActivity{Held: 1, Silent: time.Second, Usual: 16 * time.Second, Refused: 2})
		k.SettleNow(leader.Ack, 3)
		expect(time.Second, core.ConsumerActivity{Usual: 15 * time.Second})
	})
}

// gappyQueues reports that retention removed 5 messages before the first read and 9 before each later one. Its sequence numbers also
// jump as in a forced recovery.
type gappyQueues struct{ core.Queues }

type gappySink struct {
	core.Deliveries
	started bool
}

func (q gappyQueues) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	return q.Queues.Subscribe(ctx, id, c, &gappySink{Deliveries: sink})
}

func (s *gappySink) Deliver(ds []leader.Delivery) {
	for _, d := range ds {
		if o, ok := s.Deliveries.(interface{ Overtaken(uint64, bool) }); ok {
			o.Overtaken(map[bool]uint64{false: 5, true: 9}[s.started], !s.started)
		}
		s.started, d.Seq = true, d.Seq<<44
		s.Deliveries.Deliver([]leader.Delivery{d})
	}
}

func TestOnlyRemovedMessagesOfAStreamCountAsMissed(t *testing.T) {
	for name, tc := range map[string]struct {
		arguments map[string]any
		want      uint64
	}{
		"from offset 0":         {map[string]any{"x-stream-offset": int64(0)}, 9},
		"from the first":        {map[string]any{"x-stream-offset": "first"}, 9},
		"from a removed offset": {map[string]any{"x-stream-offset": int64(4)}, 5 + 9},
		"with a filter":         {map[string]any{"x-stream-offset": "next", "x-stream-filter": "a", "x-stream-match-unfiltered": true}, 5 + 9},
	} {
		withQueue(t, func(cfg *core.Config) { cfg.Queues = gappyQueues{cfg.Queues} }, func(f *fixture) {
			f.backend.SetLevel(4)
			if _, err := f.session.DeclareQueue(f.ctx, core.QueueSpec{Name: "s", Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}}); err != nil {
				t.Fatal(err)
			}
			k, err := f.session.Consume(f.ctx, "s", core.ConsumeOptions{Prefetch: 10, Arguments: tc.arguments}, f)
			if err != nil {
				t.Fatal(err)
			}
			k.Start()
			f.backend.Put("/", "s", "a")
			f.backend.Put("/", "s", "b")
			synctest.Wait()
			var got uint64
			f.broker.Config().Stats.Refusals.Totals(refusal.Delivery, func(_ refusal.Reason, n uint64) { got += n })
			if got != tc.want {
				t.Errorf("%s: %d messages were missed, want %d", name, got, tc.want)
			}
		})
	}
}
