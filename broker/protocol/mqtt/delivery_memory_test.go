package mqtt

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/internal/budget"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestASlowSubscriberGivesUpItsUnsentMessagesAndStaysConnected(t *testing.T) {
	for _, filter := range []string{"a", "$share/workers/a"} {
		run(t, func(t *testing.T, r *rig) {
			const limit = 64 << 20
			memory, large := budget.New(limit), strings.Repeat("x", budget.SmallBytes)
			r.coreCfg.Memory = memory
			c := r.subscriber(v5, packet.Connect{ClientID: "c", Properties: number(packet.ReceiveMaximum, 1)}, "first", 1)
			c.subscribe(filter, 1)
			r.publish(mc.Publish(1, "first", "1", 1))
			c.expectOnly("PUBLISH #1 first=1 q1")
			r.publish(mc.Publish(1, "a", large, 1), mc.Publish(1, "a", "last", 1))
			time.Sleep(2 * time.Minute)
			waiter := memory.Account(budget.Delivering, "/")
			if waiter.Request(limit, func() {}) {
				t.Fatal("the unsent message was requeued although no other consumer needed its memory")
			}
			time.Sleep(2 * time.Minute)
			if waiter.Held() != limit {
				t.Fatal("the waiting consumer did not get the memory")
			}
			waiter.Close()
			c.expectOnly()
			id := uint16(1)
			for _, want := range []string{large, "last"} {
				c.send(&packet.Ack{Type: packet.PUBACK, ID: id})
				p := c.next().Publish
				if string(p.Payload) != want || p.Dup {
					t.Fatalf("%s: got %d bytes with DUP %v, want %d bytes without DUP", filter, len(p.Payload), p.Dup, len(want))
				}
				id = p.ID
			}
		})
	}
}
