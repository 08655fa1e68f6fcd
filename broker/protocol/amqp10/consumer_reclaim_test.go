package amqp10_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/budget"
)

func TestAClosedSessionWindowGivesUpItsMessagesAndKeepsItsCredit(t *testing.T) {
	for _, mode := range []wire10.SenderSettleMode{wire10.SenderUnsettled, wire10.SenderSettled} {
		run(t, func(t *testing.T, r *rig) {
			const limit = 64 << 20
			memory, large := budget.New(limit), strings.Repeat(strings.Repeat("x", budget.SmallBytes/8)+" ", 8)
			r.coreCfg.Memory = memory
			r.fillQueue("a b " + large + "d")
			c, _ := r.attachConsumer(func(a *wire10.Attach) { a.SenderSettleMode = mode })
			f := c.LinkFlow(0, 0, 12)
			f.IncomingWindow = 1
			c.Send(0, f)
			c.ExpectBodies("a")
			waiter := memory.Account(budget.Delivering, "/")
			synctest.Wait()
			waiter.Request(limit, func() {})
			time.Sleep(40 * time.Second)
			if ready := r.ready("q"); ready != 10 || waiter.Held() != limit {
				t.Fatalf("mode %d: %d messages are ready, and the waiting consumer has %d bytes", mode, ready, waiter.Held())
			}
			waiter.Close()
			f.Drain = true // the window stays closed, so the drain must wait
			c.Send(0, f)
			c.ExpectNothing()
			c.Send(0, c.Flow())
			if d := c.ExpectBodies("b"); !d.Header.FirstAcquirer {
				t.Errorf("mode %d: a message that was never sent counts as redelivered", mode)
			}
			c.ExpectBodies(large + "d")
			c.ExpectDrained(12, 0)
		})
	}
}
