package amqp091_test

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/budget"
)

// megabyteParts is the number of frames used to send a 1 MiB body.
const megabyteParts = 16

// beginMegabyte sends the first body frame of a 1 MiB message for the queue q.
func beginMegabyte(c *amqptest.Client, channel uint16) {
	b := wire.AppendMethodFrame(nil, channel, &wire.BasicPublish{RoutingKey: "q"})
	c.Write(wire.AppendFrame(b, wire.FrameHeader, channel, []byte{0, 60, 0, 0, 0, 0, 0, 0, 0, 0x10, 0, 0, 0, 0}))
	continueMegabyte(c, channel)
}

func continueMegabyte(c *amqptest.Client, channel uint16) {
	c.Write(wire.AppendFrame(nil, wire.FrameBody, channel, make([]byte, 1<<20/megabyteParts)))
}

// withBufferTotal limits the total size of partial messages to 4 MiB. Each call to occupy simulates another client requesting the full 4
// MiB.
func withBufferTotal(t *testing.T, test func(t *testing.T, l *core.Broker, c *amqptest.Client, occupy func() *budget.Buffer)) {
	const total = 4 << 20
	memory := budget.New(1 << 30)
	bubble(t, func(t *testing.T, _ *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		test(t, l, c, func() *budget.Buffer {
			f := memory.Buffer("/", nil)
			t.Cleanup(f.Close)
			f.Resize(budget.Need{Partial: total})
			return f
		})
	}, func(cfg *amqptest.Config) {
		cfg.Memory, cfg.MaxMessageBytes, cfg.AssemblyBytes, cfg.AssemblyTotal = memory, 1<<20, total, total
	})
	if held := memory.Status().Uses[budget.Receiving].Bytes; held != 0 {
		t.Errorf("%d bytes are still counted after the connection has closed", held)
	}
}

func TestInterleavedMessagesWaitForMemoryAndThenFinish(t *testing.T) {
	withBufferTotal(t, func(t *testing.T, l *core.Broker, c *amqptest.Client, occupy func() *budget.Buffer) {
		c.Channel(2)
		occupy()
		finisher := occupy()
		c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "a small message does not wait")
		beginMegabyte(c, 1)
		time.Sleep(time.Minute)
		waiting := l.Config().Stats.WaitsFor(stats.WaitMemory).Connections.Load()
		if i := l.Connections("")[0]; i.State != "flow" || !strings.Contains(i.Blocked, "memory budget") || waiting != 1 {
			t.Errorf("state %q with reason %q, and %d connections wait for memory", i.State, i.Blocked, waiting)
		}
		finisher.Close()
		beginMegabyte(c, 2)
		for range megabyteParts - 1 {
			continueMegabyte(c, 1)
			continueMegabyte(c, 2)
		}
		if n := c.Declare(1, &wire.QueueDeclare{Queue: "q"}).MessageCount; n != 3 {
			t.Errorf("the queue has %d messages, want 3", n)
		}
	})
}

func TestAStalledMessageClosesItsConnectionOnlyWhenOthersWait(t *testing.T) {
	withBufferTotal(t, func(_ *testing.T, _ *core.Broker, c *amqptest.Client, occupy func() *budget.Buffer) {
		beginMegabyte(c, 1)
		time.Sleep(time.Minute)
		c.Channel(2)
		occupy()
		occupy()
		time.Sleep(10 * time.Second)
		c.ExpectClose(506, "RESOURCE_ERROR - an incomplete message or open transaction made too little progress while other publishers waited for its memory")
	})
}

func TestTheFirstBodyFrameIsReservedBeforeItIsRead(t *testing.T) {
	memory := budget.New(1 << 30)
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		b := wire.AppendMethodFrame(nil, 1, &wire.BasicPublish{RoutingKey: "q"})
		c.Write(wire.AppendFrame(b, wire.FrameHeader, 1, []byte{0, 60, 0, 0, 0, 0, 0, 0, 0, 0x10, 0, 0, 0, 0}))
		time.Sleep(time.Second)
		if held := memory.Status().Uses[budget.Receiving].Bytes; held != 128<<10 {
			t.Errorf("the header of a 1 MiB message has reserved %d bytes, want one frame", held)
		}
	}, func(cfg *amqptest.Config) { cfg.Memory = memory })
}
