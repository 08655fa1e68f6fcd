package amqp10_test

import "testing"

// Deliveries that exceed the lowered credit must be requeued. Holding them would exhaust the link's byte credit and stall the drain.
func TestLoweringCreditDuringADrainRequeuesUnsentMessages(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.DeliveryWindow = 1
		q := r.spyOnQueues()
		r.fillQueue("a b c")
		c, _ := r.attachConsumer()
		resume := q.pause()
		c.Drain(0, 0, 5)
		c.Credit(0, 0, 0)
		resume()
		c.ExpectNothing()
		r.expectQueue(3, 0)
		c.Drain(0, 0, 5)
		c.ExpectBodies("a b c")
		c.ExpectDrained(5, 0)
	})
}
