package amqp10_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

// oneOffset stores the offset of one consumer.
type oneOffset struct {
	core.StreamTracking
	offset atomic.Pointer[uint64]
}

func (o *oneOffset) StoreOffset(_ queue.ID, _ string, offset uint64, done func(error)) {
	o.offset.Store(&offset)
	done(nil)
}

func (o *oneOffset) Offset(context.Context, queue.ID, string) (uint64, bool, error) {
	if offset := o.offset.Load(); offset != nil {
		return *offset, true, nil
	}
	return 0, false, nil
}

func TestOffsetPassesDeliveriesThatWaitedForCredit(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		stored := new(oneOffset)
		r.coreCfg.Streams.Tracking = stored
		r.declareStreamS()
		for _, body := range []string{"a", "b", "c"} {
			r.Put("/", "s", body)
		}
		c, _ := r.attachConsumer(func(a *wire10.Attach) {
			a.Source = sourceAt("/queues/s")
			a.Source.Filter = wire10.Map{describedFilter("warren:stream-consumer-name", "app"), describedFilter("rabbitmq:stream-offset-spec", uint64(0))}
		})
		f := c.LinkFlow(0, 0, 3)
		f.IncomingWindow = 0
		c.Send(0, f)
		synctest.Wait()
		f.LinkCredit.Value = 1
		c.Send(0, f)
		c.Send(0, c.Flow())
		c.ExpectBodies("a")
		c.Credit(0, 1, 2)
		c.ExpectBodies("b c")
		c.Settle(0, 2, wire10.Accepted{})
		synctest.Wait()
		if got := *stored.offset.Load(); got != 2 {
			t.Errorf("stored offset %d, want 2", got)
		}
	})
}
