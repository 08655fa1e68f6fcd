package amqp10_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

// A link keeps its attach, and an anonymous relay needs no permission.
func TestLargeAttachFramesAreLimitedPerConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		attach := func(handle uint32) {
			a := amqp10test.SenderAttach(handle, "")
			a.Properties = wire10.Map{{Key: wire10.Symbol("padding"), Value: strings.Repeat("x", 120<<10)}}
			c.Send(c.Channel, a)
		}
		for handle := range uint32(8) {
			attach(handle)
			amqp10test.Expect[*wire10.Attach](c)
			amqp10test.Expect[*wire10.Flow](c)
		}
		c.Begin(1)
		c.AttachSender(0, "") // a small one does not count
		attach(1)
		expectCondition(t, amqp10test.Expect[*wire10.End](c).Error, wire10.ResourceLimitExceeded)

		c.Channel = 0
		c.Send(0, &wire10.Detach{Handle: 0, Closed: true})
		amqp10test.Expect[*wire10.Detach](c)
		attach(0)
		amqp10test.Expect[*wire10.Attach](c)
	})
}

func TestPresettledMessageStaysQueuedUntilItsLastFrame(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue(strings.Repeat("x", 200<<10))
		c, _ := r.attachConsumer(presettledLink)
		f := c.LinkFlow(0, 0, 1)
		f.IncomingWindow = 1
		c.Send(0, f)
		if !amqp10test.Expect[*wire10.Transfer](c).More {
			t.Fatal("the message fits into one frame")
		}
		c.Send(0, &wire10.Detach{Handle: 0, Closed: true})
		amqp10test.Expect[*wire10.Detach](c)
		r.expectQueue(1, 0)
	})
}
