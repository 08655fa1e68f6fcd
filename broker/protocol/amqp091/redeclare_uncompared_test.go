package amqp091_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func TestE2RedeclaringChangesConsumerTimeoutOnlyIfUpdatesAreEnabled(t *testing.T) {
	for _, mode := range []struct {
		revise, relaxed bool
		want            int32
	}{{false, false, 1000}, {false, true, 1000}, {true, false, 2000}, {true, true, 2000}} {
		b, c := open(t, func(c *amqptest.Config) { c.ReviseQueues, c.RelaxedRedeclare = mode.revise, mode.relaxed })
		for _, timeout := range []int32{1000, 2000} {
			c.Declare(1, &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-consumer-timeout": timeout}})
		}
		b.View(func(tp *topology.Topology) {
			if got := tp.Queue("/", "q").Arguments["x-consumer-timeout"]; !topology.SameValue(got, mode.want) {
				t.Errorf("%+v: the timeout is %v", mode, got)
			}
		})
	}
}
