package mqtt

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/budget"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestAFullWindowClosesTheConnectionOnlyWhenOthersWaitForItsMemory(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const limit = 64 << 20
		memory := budget.New(limit)
		r.coreCfg.Memory = memory
		c := r.subscriber(v5, packet.Connect{ClientID: "c", Properties: number(packet.ReceiveMaximum, 1)}, "a", 1)
		r.publish(mc.Publish(1, "a", "1", 1), mc.Publish(1, "a", strings.Repeat("x", budget.SmallBytes), 1))
		c.expectOnly("PUBLISH #1 a=1 q1")
		time.Sleep(2 * time.Minute)
		c.expectOnly()
		waiter := memory.Account(budget.Delivering, "/")
		waiter.Request(limit, func() {})
		time.Sleep(time.Minute)
		if waiter.Held() != limit {
			t.Error("the waiting consumer did not get the memory")
		}
	})
}
