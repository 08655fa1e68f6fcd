package mqtt

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestIncompletePacketTimesOutWithoutKeepAlive(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect(packet.V5, packet.Connect{ClientID: "slow", CleanStart: true})
		publish := mc.Publish(1, "t", string(make([]byte, 64<<10)), 1).Append(nil, packet.V5)
		time.Sleep(time.Hour) // silence between packets is fine
		for rest := publish; len(rest) > 0; rest = rest[min(len(rest), 20<<10):] {
			time.Sleep(50 * time.Second) // a slow packet is fine as long as it makes progress
			c.write(rest[:min(len(rest), 20<<10)])
		}
		if p := c.next(); p.Type != packet.PUBACK {
			t.Fatalf("got %v, want PUBACK", p)
		}
		c.write(publish[:10])
		time.Sleep(50 * time.Second)
		c.write(publish[10:20])
		time.Sleep(11 * time.Second)
		c.expect("DISCONNECT 0x8D", closed)
	})
}
