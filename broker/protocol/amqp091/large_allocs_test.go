//go:build !race

// These tests do not run under the race detector. It makes sync.Pool drop buffers at random, causing extra allocations.

package amqp091_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// largeSizes holds two body sizes: one that fits in a single frame and one that needs two frames.
var largeSizes = []int{64 << 10, 200 << 10}

// checkBodiesAreNotAllocated fails the test if f allocates a buffer for a message body. Each call to f must handle one message.
func checkBodiesAreNotAllocated(t *testing.T, f func()) {
	t.Helper()
	const runs, limit = 100, 8 << 10
	for range 5 { // warm up the connection's buffers
		f()
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range runs {
		f()
	}
	runtime.ReadMemStats(&after)
	got := (after.TotalAlloc - before.TotalAlloc) / runs
	t.Logf("%d bytes for each message", got)
	if got > limit {
		t.Errorf("more than %d bytes", limit)
	}
}

func TestAllocationsOfLargePublish(t *testing.T) {
	for _, size := range largeSizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			s := &sinkhole{Broker: coretest.New(t)}
			cfg := amqptest.NewConfig(s.Broker)
			cfg.Publisher, cfg.Alarms = s, newAlarms()
			c := amqptest.Open(t, amqptest.Serve(t, cfg))
			c.Channel(1)
			c.Declare(1, &wire.QueueDeclare{Queue: "orders"})
			frames := wire.AppendMethodFrame(nil, 1, &wire.BasicPublish{RoutingKey: "orders"})
			frames = wire.AppendContent(frames, 1, 131072, wire.ClassBasic, []byte{0x10, 0, 2}, make([]byte, size))
			frames = wire.AppendMethodFrame(frames, 1, &wire.BasicQos{}) // qos-ok tells the test that the publish has been handled
			checkBodiesAreNotAllocated(t, func() {
				c.Write(frames)
				amqptest.Expect[*wire.BasicQosOk](c, 1)
			})
			if s.left.Load() == 0 {
				t.Error("no message was routed")
			}
		})
	}
}

func TestAllocationsOfLargeDelivery(t *testing.T) {
	for _, size := range largeSizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			q := &manualQueue{sinks: make(chan core.Deliveries, 1), settled: make(chan struct{}, 1)}
			q.Broker = coretest.New(t)
			cfg := amqptest.NewConfig(q.Broker)
			cfg.Queues = q
			c := amqptest.Open(t, amqptest.Serve(t, cfg))
			c.Channel(1)
			c.Declare(1, &wire.QueueDeclare{Queue: "orders"})
			c.Consume(1, &wire.BasicConsume{Queue: "orders", NoAck: true})
			sink := <-q.sinks
			d := leader.Delivery{Message: queue.Message{RoutingKey: "orders", Properties: []byte{0x10, 0, 2}, Body: make([]byte, size)}}
			checkBodiesAreNotAllocated(t, func() {
				d.Seq++
				sink.Deliver([]leader.Delivery{d})
				for received := 0; received < size; {
					if f := nextFrame(t, c); f.Type == wire.FrameBody {
						received += len(f.Payload)
					}
				}
			})
		})
	}
}
