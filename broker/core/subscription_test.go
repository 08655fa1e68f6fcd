package core_test

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// optionalCalls is both ends of a subscription. It records the calls of the methods that the released interfaces lack.
type optionalCalls struct {
	core.Queues
	core.Subscription
	sink    core.Deliveries
	closing bool
	missed  uint64
}

func (o *optionalCalls) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (_ core.Subscription, err error) {
	o.sink = sink
	o.Subscription, err = o.Queues.Subscribe(ctx, id, c, sink)
	return o, err
}

func (o *optionalCalls) MarkClosing()                      { o.closing = true }
func (o *optionalCalls) NextSeq() uint64                   { return 3 }
func (o *optionalCalls) Deliver([]leader.Delivery)         {}
func (o *optionalCalls) Cancelled(error)                   {}
func (o *optionalCalls) Overtaken(messages uint64, _ bool) { o.missed += messages }

func TestWrappersOfASubscriptionHideNoMethod(t *testing.T) {
	stream := core.QueueSpec{Name: "s", Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}}
	for name, tc := range map[string]struct {
		queue   core.QueueSpec
		options core.ConsumeOptions
	}{
		"auto-delete queue": {core.QueueSpec{Name: "s", Durable: true, AutoDelete: true}, core.ConsumeOptions{NoAck: true}},
		"stream":            {stream, core.ConsumeOptions{Prefetch: 1}},
		"named consumer":    {stream, core.ConsumeOptions{Prefetch: 1, Arguments: map[string]any{core.StreamConsumerName: "app"}}},
	} {
		calls, o := new(optionalCalls), new(oneOffset)
		withQueue(t, func(cfg *core.Config) {
			calls.Queues, cfg.Queues, cfg.Streams = cfg.Queues, calls, core.Streams{Readers: o, Tracking: o, Groups: o}
		}, func(f *fixture) {
			if _, err := f.session.DeclareQueue(f.ctx, tc.queue); err != nil {
				t.Fatal(err)
			}
			k, err := f.session.NewSubscriber(f.ctx, "s", tc.options)
			if err != nil {
				t.Fatal(err)
			}
			sub, err := k.Subscribe(f.ctx, 1, 1, calls)
			if err != nil {
				t.Fatal(err)
			}
			defer k.Unlist()
			defer sub.Release(leader.Requeue)
			if k.MarkClosing(); !calls.closing {
				t.Errorf("%s: MarkClosing is hidden", name)
			}
			if s, ok := sub.(interface{ NextSeq() uint64 }); !ok || s.NextSeq() != 3 {
				t.Errorf("%s: NextSeq is hidden", name)
			}
			if s, ok := calls.sink.(interface{ Overtaken(uint64, bool) }); ok {
				s.Overtaken(7, false)
			}
			if calls.missed != 7 {
				t.Errorf("%s: Overtaken is hidden", name)
			}
		})
	}
}
