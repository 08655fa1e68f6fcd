package mqtt

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/internal/budget"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestUnreleasedPacketIDsAreLimitedByTheMemoryBudget(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const limit, released = 30 << 10, 256
		r.coreCfg.Memory = budget.New(limit)
		c := r.connect(v3, mc.Clean(""))
		for id := range uint16(released) {
			c.send(mc.Publish(id+1, "a", "", 2)).next()
			c.send(mc.Ack(packet.PUBREL, id+1)).next()
		}
		const fitting = receiveMaximum + 31 // the budget is asked only once per 32 packet IDs
		for id := range uint16(fitting) {
			c.send(mc.Publish(id+1, "a", "", 2)).next()
		}
		c.send(mc.Publish(fitting+1, "a", "", 2)).expect(closed)
	})
}
