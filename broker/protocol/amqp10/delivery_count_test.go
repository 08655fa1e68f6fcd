package amqp10_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/wire10"
)

func TestQuorumQueueIncrementsXDeliveryCountOnEveryRequeue(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a")
		c, _ := r.attachConsumer()
		c.Credit(0, 0, 3)
		for want := range uint32(3) {
			value, present := c.ExpectBodies("a").Annotations.Lookup("x-delivery-count")
			if got, _ := value.Int(); got != int64(want) || present != (want > 0) {
				t.Errorf("after %d requeues: x-delivery-count is %d, present: %v", want, got, present)
			}
			c.Settle(0, want, wire10.Released{})
		}
	})
}
