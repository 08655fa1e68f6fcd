package amqp10_test

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/budget/budgettest"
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

func TestAWaitingPublisherHoldsNoLargeFrame(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		memory, passTurn := budgettest.Exhausted(t)
		r.coreCfg.Memory = memory
		r.declare("q")
		c := r.connect()
		c.AttachSender(0, "/queues/q")
		expectOutcome[wire10.Accepted](t, c, c.Publish(0, amqp10test.Data("a small frame does not wait")))
		message, first := amqp10test.Data(strings.Repeat("x", 300_000)), c.Transfer(0)
		first.More = true
		frames := wire10.AppendFrame(nil, 0, first, message[:100_000])
		frames = wire10.AppendFrame(frames, 0, &wire10.Transfer{More: true}, message[100_000:200_000])
		frames = wire10.AppendFrame(frames, 0, &wire10.Transfer{}, message[200_000:])

		const networkBuffer = 256 << 10 // bytes that memconn accepts although the server does not read
		if err := c.Conn.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		written, err := c.Conn.Write(frames)
		if read := written - networkBuffer; read > 16<<10 {
			t.Fatalf("the server read at least %d bytes without memory for them (write error: %v)", read, err)
		}
		if err := c.Conn.SetWriteDeadline(time.Time{}); err != nil {
			t.Fatal(err)
		}
		go func() {
			if _, err := c.Conn.Write(frames[written:]); err != nil {
				t.Error(err)
			}
		}()
		passTurn()
		expectOutcome[wire10.Accepted](t, c, first.DeliveryID.Value)
	})
}

// worker returns a client that has one unsettled delivery from the queue "in", and publishes to the queue "out" with handle 0.
func (r *rig) worker() *amqp10test.Client {
	r.declare("in", "out")
	c := r.connect()
	c.AttachSender(0, "/queues/out")
	c.AttachSender(1, "/queues/in")
	c.Publish(1, amqp10test.Data("a"))
	amqp10test.Expect[*wire10.Disposition](c)
	c.AttachReceiver(2, sourceAt("/queues/in"))
	c.Credit(2, 0, 1)
	c.Receive()
	return c
}

func TestAWorkerDoesNotTimeOutWhileItsPublishWaitsForMemory(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory, r.coreCfg.ConsumerTimeout = budget.New(64<<20), 10*time.Second
		c := r.worker()
		passTurn := budgettest.Fill(t, r.coreCfg.Memory)
		id := c.Publish(0, amqp10test.Data(strings.Repeat("x", 100_000)))
		c.Settle(0, 0, wire10.Accepted{})
		time.Sleep(time.Minute)
		c.ExpectNothing()
		passTurn()
		expectOutcome[wire10.Accepted](t, c, id)
		if r.ready("in") != 0 || r.Held("/", "in") != 0 {
			t.Error("the delivery was not settled")
		}
	})
}
