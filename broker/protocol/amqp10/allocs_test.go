//go:build !race

package amqp10_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

// batchConfirmer stores nothing, and confirms each full batch with one call.
type batchConfirmer struct{ tags []uint64 }

func (b *batchConfirmer) Publish(_ context.Context, _ []queue.ID, _ *queue.Message, r confirm.Receipt) error {
	if b.tags = append(b.tags, r.Tag); len(b.tags) == cap(b.tags) {
		r.Confirms.Confirmed(b.tags, nil)
		b.tags = b.tags[:0]
	}
	return nil
}

func TestPublishingAllocatesPerBatchAndSettlesRanges(t *testing.T) {
	const batch = 500
	for _, target := range []string{"/queues/q", ""} {
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.Publisher = &batchConfirmer{make([]uint64, 0, batch)}
			r.declare("q")
			c := r.connect()
			c.AttachSender(0, target)
			message := append((&wire10.Header{Durable: true}).Append(nil), addressedMessage("/queues/q", "subject")...)
			var frames []byte
			transfer := c.Transfer(0)
			allocs := testing.AllocsPerRun(10, func() {
				first := transfer.DeliveryID.Value
				for frames = frames[:0]; transfer.DeliveryID.Value < first+batch; transfer.DeliveryID.Value++ {
					frames = wire10.AppendFrame(frames, 0, transfer, message)
				}
				c.Write(frames)
				for {
					if d, ok := c.Next().Body.(*wire10.Disposition); ok {
						if d.First != first || d.Last.Value != first+batch-1 || d.State != (wire10.Accepted{}) {
							t.Fatalf("%+v", d)
						}
						break
					}
				}
				synctest.Wait()
			})
			if allocs > batch/5 {
				t.Errorf("target %q: %v allocations for %d messages, including the client's", target, allocs, batch)
			}
		})
	}
}
