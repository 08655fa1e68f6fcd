package amqp10_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

// Links retain their attach frames, and any user may attach an anonymous relay. Without a limit, large frames could exhaust memory.
func TestLargeAttachFramesAreLimitedPerConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		attach := func(handle uint32) {
			a := amqp10test.SenderAttach(handle, "")
			a.Properties = append(costlyMap(14_000), wire10.Entry{Key: wire10.Symbol("padding"), Value: strings.Repeat("x", 100<<10)})
			c.Send(c.Channel, a)
		}
		for handle := range uint32(8) {
			attach(handle)
			amqp10test.Expect[*wire10.Attach](c)
			amqp10test.Expect[*wire10.Flow](c)
		}
		c.Begin(1)
		c.AttachSender(0, "") // a small attach frame does not count toward the limit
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

func TestDispositionErrorOnOneLinkDoesNotPreventSettlementOnOtherLinks(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("b")
		r.declareStreamS()
		r.Put("/", "s", "a")
		r.Put("/", "s", "c")
		c, _ := r.attachConsumer()
		c.AttachReceiver(1, &wire10.Source{Address: wire10.Some("/queues/s"), Filter: wire10.Map{describedFilter("rabbitmq:stream-offset-spec", "first")}})
		c.Credit(1, 0, 1)
		c.ExpectBodies("a")
		c.Credit(0, 0, 1)
		c.ExpectBodies("b")
		c.Credit(1, 1, 1)
		c.ExpectBodies("c")

		// The annotation is too large, so the queue's link is detached. The stream ignores annotations, so its two deliveries are settled.
		state := wire10.Modified{MessageAnnotations: wire10.Map{{Key: wire10.Symbol("x-large"), Value: strings.Repeat("x", 17<<10)}}}
		c.Send(0, &wire10.Disposition{Role: wire10.Receiver, First: 0, Last: wire10.Some[uint32](2), State: state})
		expectCondition(t, amqp10test.Expect[*wire10.Detach](c).Error, wire10.PreconditionFailed)
		expectOutcome[wire10.Modified](t, c, 0)
		expectOutcome[wire10.Modified](t, c, 2)
		r.expectQueue(1, 0)
	})
}

func TestADispositionIsNotAnsweredForRequeuedDeliveries(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a b")
		c, _ := r.attachConsumer()
		c.AttachReceiver(1, sourceAt("/queues/q"))
		c.Credit(0, 0, 1)
		c.ExpectBodies("a")
		c.Credit(1, 0, 1)
		c.ExpectBodies("b")
		c.Send(0, &wire10.Detach{Closed: true})
		amqp10test.Expect[*wire10.Detach](c)
		c.Send(0, &wire10.Disposition{Role: wire10.Receiver, First: 0, Last: wire10.Some[uint32](1), State: wire10.Accepted{}})
		expectOutcome[wire10.Accepted](t, c, 1)
		r.expectQueue(1, 0)
	})
}

// Qpid Proton derives link names from the container ID and the address, so two links can have the same name. RabbitMQ keeps both links,
// although the standard lets the second replace the first.
func TestLinksWithTheSameNameAreIndependent(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a b c")
		c := r.connect()
		c.Begin(1)
		links := [][2]uint32{{0, 0}, {0, 1}, {1, 0}} // channel and handle
		for _, l := range links {
			c.Send(uint16(l[0]), &wire10.Attach{Name: "same", Handle: l[1], Role: wire10.Receiver, Source: sourceAt("/queues/q")})
			amqp10test.Expect[*wire10.Attach](c)
		}
		for i, l := range links {
			c.Channel = uint16(l[0])
			c.Credit(l[1], 0, 1)
			d := c.ExpectBodies("abc"[i : i+1])
			c.Settle(d.DeliveryID.Value, d.DeliveryID.Value, wire10.Accepted{})
			c.Send(c.Channel, &wire10.Detach{Handle: l[1], Closed: true})
			if detach := amqp10test.Expect[*wire10.Detach](c); d.Handle != l[1] || detach.Error != nil {
				t.Errorf("link %v: transfer on handle %d, detach with %v", l, d.Handle, detach.Error)
			}
		}
		r.expectQueue(0, 0)
	})
}

func TestAttachErrorsUseAMQP10FieldNames(t *testing.T) {
	const offset, values, unfiltered = "rabbitmq:stream-offset-spec", "rabbitmq:stream-filter", "rabbitmq:stream-match-unfiltered"
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("")
		r.declareStreamS()
		for _, test := range []struct {
			queue, name string
			value       any
			property    bool
		}{
			{"s", offset, "soon", false}, {"q", offset, "first", false},
			{"s", values, strings.Repeat("x", 65<<10), false}, {"q", values, "a", false}, {"q", unfiltered, true, false},
			{"s", "rabbitmq:priority", int32(1), true}, {"q", "rabbitmq:consumer-timeout", int32(-1), true},
			{"q", "warren:consumer-timeout-action", "drop", true}, {"q", "warren:consumer-timeout-action", int32(1), true},
		} {
			c, _ := r.attachConsumer(func(a *wire10.Attach) {
				if a.Source = sourceAt("/queues/" + test.queue); test.property {
					a.Properties = wire10.Map{{Key: wire10.Symbol(test.name), Value: test.value}}
				} else {
					a.Source.Filter = wire10.Map{describedFilter(test.name, test.value)}
				}
			})
			if text := amqp10test.Expect[*wire10.Detach](c).Error.Description; !strings.Contains(text, test.name) || strings.Contains(text, "'x-") {
				t.Errorf("%s on %s: %s", test.name, test.queue, text)
			}
		}
	})
}

// The RabbitMQ client for Go asks for these modes for a presettled consumer, and gives up unless the server repeats them.
func TestAttachRepeatsTheSettleModesAndTheReceiverSizeLimit(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.declare("q")
		for _, a := range []*wire10.Attach{
			{Name: "consumer", Role: wire10.Receiver, Source: sourceAt("/queues/q"), MaxMessageSize: 1000},
			amqp10test.SenderAttach(0, "/queues/q"),
			amqp10test.ManagementAttach(0, wire10.Receiver),
		} {
			c := r.connect()
			a.SenderSettleMode, a.ReceiverSettleMode = wire10.SenderSettled, wire10.ReceiverSecond
			c.Send(0, a)
			got := amqp10test.Expect[*wire10.Attach](c)
			if got.SenderSettleMode != a.SenderSettleMode || got.ReceiverSettleMode != a.ReceiverSettleMode {
				t.Errorf("%s: settle modes %d and %d", a.Name, got.SenderSettleMode, got.ReceiverSettleMode)
			}
			if a.Role == wire10.Receiver && got.MaxMessageSize != a.MaxMessageSize {
				t.Errorf("%s: max-message-size %d", a.Name, got.MaxMessageSize)
			}
		}
	})
}
