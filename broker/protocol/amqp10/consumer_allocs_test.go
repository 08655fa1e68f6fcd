//go:build !race

package amqp10_test

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

// manualQueue is a fake queue whose deliveries are made by the test. It counts acknowledged messages.
type manualQueue struct {
	core.Queues
	core.Subscription
	sink  core.Deliveries
	acked atomic.Uint64
}

func (q *manualQueue) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (_ core.Subscription, err error) {
	q.sink = sink
	q.Subscription, err = q.Queues.Subscribe(ctx, id, c, sink)
	return q, err
}

func (q *manualQueue) Settle(answer leader.Outcome, ranges []queue.Range) {
	for _, r := range ranges {
		if answer == leader.Ack {
			q.acked.Add(r.Last - r.First + 1)
		}
	}
}

func TestAllocationsOfDeliveryAndDisposition(t *testing.T) {
	const runs, burst, batch = 5, 1000, 200
	for name, mode := range map[string]wire10.SenderSettleMode{"unsettled": wire10.SenderUnsettled, "settled": wire10.SenderSettled} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				q := &manualQueue{Queues: r.coreCfg.Queues}
				r.coreCfg.Queues = q
				r.fillQueue("")
				c, _ := r.attachConsumer(func(a *wire10.Attach) { a.SenderSettleMode = mode })
				c.Credit(0, 0, (runs+1)*burst)
				synctest.Wait()
				go io.Copy(io.Discard, c.Conn)

				message := queue.Message{RoutingKey: "q"}
				if err := new(format10.Incoming).Read(amqp10test.Data("payload"), &message); err != nil {
					t.Fatal(err)
				}
				list, accept := make([]leader.Delivery, batch), &wire10.Disposition{Role: wire10.Receiver, Settled: true, State: wire10.Accepted{}}
				var frames []byte
				n := testing.AllocsPerRun(runs, func() {
					frames = frames[:0]
					for range burst / batch {
						for i := range list {
							list[i] = leader.Delivery{Seq: uint64(accept.First) + 1, Message: message}
							frames = wire10.AppendFrame(frames, 0, accept)
							accept.First++
						}
						q.sink.Deliver(list)
					}
					synctest.Wait()
					if mode == wire10.SenderUnsettled {
						c.Write(frames)
						synctest.Wait()
					}
				})
				t.Logf("%v allocations for %d messages", n, burst)
				if n > burst/10 {
					t.Errorf("more than %d allocations", burst/10)
				}
				if got := q.acked.Load(); got != (runs+1)*burst { // +1 for the warm-up run of AllocsPerRun
					t.Errorf("%d messages were acknowledged, want %d", got, (runs+1)*burst)
				}
			})
		})
	}
}
