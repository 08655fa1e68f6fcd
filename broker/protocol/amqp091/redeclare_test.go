package amqp091_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// With RelaxedRedeclare, a client may redeclare a quorum queue as classic, using the arguments common to both types
// (compatibility row E2).
func TestE2RelaxedRedeclaration(t *testing.T) {
	for _, relaxed := range []bool{false, true} {
		_, c := open(t, func(c *amqptest.Config) { c.RelaxedRedeclare = relaxed })
		quorum := wire.Table{"x-queue-type": "quorum", "x-max-length": int32(5), "x-delivery-limit": int32(3)}
		c.Declare(1, &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: quorum})
		known := &wire.QueueDeclare{Queue: "q", AutoDelete: true, Arguments: wire.Table{"x-max-length": int32(5)}}
		if !relaxed {
			c.Send(1, known)
			c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - inequivalent arg 'durable' for queue 'q' in vhost '/': received 'false' but current is 'true'")
			continue
		}
		c.Declare(1, known)
		c.Send(1, &wire.QueueDeclare{Queue: "q", Durable: true})
		c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - inequivalent arg 'x-max-length' for queue 'q' in vhost '/': received none but current is the value '5' of type 'signedint'")
	}
}

// With ReviseQueues, a declaration updates the existing queue (compatibility row E2).
func TestE2RedeclarationCanBeConfiguredToUpdateQueueArguments(t *testing.T) {
	const refused = "PRECONDITION_FAILED - inequivalent arg 'x-max-length' for queue 'q' in vhost '/': received '9' but current is '5'"
	for _, revise := range []bool{false, true} {
		b, c := open(t, func(c *amqptest.Config) { c.ReviseQueues = revise })
		c.Declare(1, &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-max-length": int32(5)}})
		other := &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-max-length": int32(9)}}
		if !revise {
			c.Send(1, other)
			c.ExpectChannelClose(1, 406, refused)
			continue
		}
		c.Declare(1, other)
		var changes atomic.Int32
		b.OnApply = func(context.Context, topology.Command) error { changes.Add(1); return nil }
		c.Declare(1, other)
		c.Declare(1, &wire.QueueDeclare{Queue: "q", Durable: true}) // omitted arguments are kept
		if n := changes.Load(); n != 0 {
			t.Errorf("%d changes for declarations that change nothing", n)
		}
		b.View(func(tp *topology.Topology) {
			if q := tp.Queue("/", "q"); !topology.SameValue(q.Arguments["x-max-length"], int32(9)) {
				t.Errorf("the queue has %v", q.Arguments)
			}
		})
		c.Send(1, &wire.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true})
		c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - inequivalent arg 'auto_delete' for queue 'q' in vhost '/': received 'true' but current is 'false'")
	}
}
