package stomp

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/budget/budgettest"
)

// The publish must not wait for consumers to free memory, because their acknowledgements can be behind it in the socket.
func TestAPublishAndTheAckBehindItWaitOnlyForOtherPublishers(t *testing.T) {
	for _, webSocket := range []bool{false, true} {
		run(t, func(t *testing.T, r *rig) {
			memory, passTurn := budgettest.Exhausted(t)
			r.coreCfg.Memory = memory
			r.accept = func(c *listener.Conn) { c.WebSocket = webSocket }
			a := r.connect()
			a.send("SEND|destination:in", "SUBSCRIBE|id:1|destination:in|ack:client")
			id := a.expect("MESSAGE").Header("ack")
			a.send("SEND|destination:q|receipt:sent||"+strings.Repeat("x", 100_000), "ACK|receipt:acked|id:"+id)
			time.Sleep(2 * time.Minute)
			a.expectNothing()
			passTurn()
			a.expect("RECEIPT|receipt-id:sent")
			a.expect("RECEIPT|receipt-id:acked")
		})
	}
}

func TestAWorkerDoesNotTimeOutWhileItsPublishWaitsForMemory(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory, r.coreCfg.ConsumerTimeout = budget.New(64<<20), 10*time.Second
		a := r.connect()
		a.send("SEND|destination:out", "SEND|destination:in", "SEND|destination:in", "SUBSCRIBE|id:1|destination:in|ack:client")
		id := a.expect("MESSAGE").Header("ack")
		a.expect("MESSAGE")
		passTurn := budgettest.Fill(t, r.coreCfg.Memory)
		a.send("SEND|destination:out|receipt:sent||"+strings.Repeat("x", 100_000), "ACK|receipt:acked|id:"+id)
		time.Sleep(time.Minute)
		a.expectNothing()
		passTurn()
		a.expect("RECEIPT|receipt-id:sent")
		a.expect("RECEIPT|receipt-id:acked")
		time.Sleep(11 * time.Second)
		a.expectLast("ERROR") // The second delivery still times out.
	})
}
