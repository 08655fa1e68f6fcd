package amqp10_test

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/budget/budgettest"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestAMessageOfSeveralFramesWaitsForMemory(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		memory, passTurn := budgettest.Exhausted(t)
		r.coreCfg.Memory = memory
		r.declare("q")
		c := r.connect()
		c.AttachSender(0, "/queues/q")
		message, first := amqp10test.Data(strings.Repeat("x", 100_000)), c.Transfer(0)
		first.More = true
		c.Send(c.Channel, first, message[:50_000])
		c.Send(c.Channel, &wire10.Transfer{}, message[50_000:])
		time.Sleep(2 * time.Minute)
		passTurn()
		expectOutcome[wire10.Accepted](t, c, first.DeliveryID.Value)
	})
}
