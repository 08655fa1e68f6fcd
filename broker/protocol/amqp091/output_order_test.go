package amqp091_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// nextMethod describes the next method, and skips its content.
func nextMethod(c *amqptest.Client) string {
	_, m := c.Method()
	switch m := m.(type) {
	case *wire.BasicAck:
		return fmt.Sprint("ack-", m.DeliveryTag)
	case *wire.BasicDeliver, *wire.BasicReturn, *wire.BasicGetOk:
		c.Message()
	}
	return strings.TrimPrefix(m.Name(), "basic.")
}

// The steps run while the writer waits for the socket, so all their output is in one batch (compatibility row I1).
func TestI1AReadyConfirmPrecedesLaterFrames(t *testing.T) {
	for steps, want := range map[string]string{
		"publish deliver":                         "ack-1 deliver",
		"deliver publish":                         "deliver ack-1",
		"refuse publish deliver":                  "nack deliver",
		"publish return":                          "ack-1 return ack-2",
		"return return publish":                   "return ack-1 return ack-3",
		"publish qos publish":                     "ack-1 qos-ok ack-2",
		"publish get publish":                     "ack-1 get-ok ack-2",
		"publish close":                           "ack-1 channel.close-ok",
		"publish channel-error":                   "ack-1 channel.close",
		"publish connection-error":                "ack-1 connection.close",
		"publish deliver publish deliver publish": "ack-3 deliver deliver",
	} {
		t.Run(steps, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
				c.Declare(1, &wire.QueueDeclare{Queue: "requests"})
				c.Declare(1, &wire.QueueDeclare{Queue: "replies"})
				c.Channel(2)
				c.Consume(2, &wire.BasicConsume{Queue: "replies"})
				c.Send(1, &wire.ConfirmSelect{})
				do := map[string]func(){
					"publish":          func() { c.Publish(1, &wire.BasicPublish{RoutingKey: "requests"}, wire.Properties{}, "m") },
					"return":           func() { c.Publish(1, &wire.BasicPublish{RoutingKey: "none", Mandatory: true}, wire.Properties{}, "m") },
					"refuse":           func() { b.Refuse(errors.New("full")) },
					"deliver":          func() { b.Put("/", "replies", "m") },
					"qos":              func() { c.Send(1, &wire.BasicQos{}) },
					"get":              func() { c.Send(1, &wire.BasicGet{Queue: "requests"}) },
					"close":            func() { c.Send(1, &wire.ChannelClose{}) },
					"channel-error":    func() { c.Send(1, &wire.BasicGet{Queue: "none"}) },
					"connection-error": func() { c.Send(1, &wire.ChannelOpen{}) },
				}
				synctest.Wait()
				for step := range strings.FieldsSeq(steps) {
					do[step]()
					synctest.Wait()
				}
				amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
				for i, method := range strings.Fields(want) {
					if got := nextMethod(c); got != method {
						t.Fatalf("method %d is %s, want the order %s", i+1, got, want)
					}
				}
			})
		})
	}
}
