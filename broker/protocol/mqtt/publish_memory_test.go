package mqtt

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/budget/budgettest"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestAPublishWaitsForMemoryBeyondTheKeepAlive(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		memory, passTurn := budgettest.Exhausted(t)
		r.coreCfg.Memory = memory
		r.bindQueue("a")
		connect := mc.Clean("c")
		connect.KeepAlive = 10
		c := r.connect(v5, connect).send(mc.Publish(1, "a", strings.Repeat("x", 100_000), 1))
		time.Sleep(2 * time.Minute)
		c.expectOnly()
		passTurn()
		c.expectOnly("PUBACK #1")
	})
}

func TestAWorkerIsNotStalledWhileItsPublishWaitsForMemory(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory = budget.New(64 << 20)
		r.bindQueue("out")
		c := r.subscriber(v5, packet.Connect{ClientID: "c", Properties: number(packet.ReceiveMaximum, 1)}, "in", 1)
		r.publish(mc.Publish(1, "in", "1", 1), mc.Publish(1, "in", strings.Repeat("x", budget.SmallBytes), 1))
		c.expectOnly("PUBLISH #1 in=1 q1")
		passTurn := budgettest.Fill(t, r.coreCfg.Memory)
		c.send(mc.Publish(1, "out", strings.Repeat("x", 100_000), 1), mc.Ack(packet.PUBACK, 1))
		time.Sleep(2 * time.Minute)
		c.expectOnly()
		passTurn()
		got := map[packet.Type]bool{c.next().Type: true, c.next().Type: true}
		if !got[packet.PUBACK] || !got[packet.PUBLISH] {
			t.Errorf("got %v, want the PUBACK and the next delivery", got)
		}
	})
}
