package amqp10_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestReceivedExtendsTheConsumerTimeoutUpToItsMaximum(t *testing.T) {
	for _, test := range []struct {
		most int32
		last uint32
	}{{7000, 0}, {7000, 99}, {5000, 0}} {
		run(t, func(t *testing.T, r *rig) {
			must(r.Apply(t.Context(), topology.DeclareQueue{Queue: topology.Queue{
				VHost: "/", Name: "q", Durable: true, Arguments: topology.Arguments{"x-consumer-timeout": int32(5000), "x-consumer-timeout-max": test.most},
			}}))
			r.Put("/", "q", "a")
			r.Put("/", "q", "b")
			c, _ := r.attachConsumer()
			began := time.Now()
			c.Credit(0, 0, 2)
			c.ExpectBodies("a b")
			time.Sleep(4 * time.Second)
			c.Send(0, &wire10.Disposition{Role: wire10.Receiver, Last: wire10.Some(test.last), State: wire10.Received{}})
			d := amqp10test.Expect[*wire10.Disposition](c)
			if d.State != (wire10.Released{}) || time.Since(began).Milliseconds() != int64(test.most) {
				t.Errorf("%+v: got %+v after %v", test, d, time.Since(began))
			}
		})
	}
}

func TestTheTimeoutActionCloseDetachesTheLink(t *testing.T) {
	for action, detaches := range map[any]bool{nil: true, "close": true, "cancel": false, wire10.Symbol("cancel"): false} {
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.ConsumerTimeout, r.coreCfg.ConsumerTimeoutAction = 5*time.Second, "close"
			r.fillQueue("a")
			c, _ := r.attachConsumer(func(a *wire10.Attach) {
				a.Properties = wire10.Map{{Key: wire10.Symbol("warren:consumer-timeout-action"), Value: action}}
			})
			c.Credit(0, 0, 1)
			c.ExpectBodies("a")
			if detaches {
				expectCondition(t, amqp10test.Expect[*wire10.Detach](c).Error, wire10.PreconditionFailed)
			} else {
				amqp10test.Expect[*wire10.Disposition](c)
			}
			r.expectQueue(1, 0)
		})
	}
}
