//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// A retained message is held up on an isolated node while its client reconnects to another node and publishes a newer one. After the
// partition heals, the old message must not replace the newer one.
func TestReplacedMQTTConnectionCannotOverwriteARetainedMessage(t *testing.T) {
	retained := func(id uint16, payload string) *packet.Publish {
		p := mc.Publish(id, "state", payload, 1)
		p.Retain = true
		return p
	}
	directed(t, func(t *testing.T, c *Cluster) {
		leader, _ := byMetaRole(c)
		survivor := int(leader.Name[1] - '1')
		isolated := c.other(survivor)
		old := connectMQTT(t, c, isolated, mc.Persistent("device"), "CONNACK")
		defer old.Close()
		heal := c.Isolate(isolated)
		old.exchange(retained(1, "old"))

		resumed := connectMQTT(t, c, survivor, mc.Persistent("device"), "CONNACK present")
		defer resumed.Close()
		resumed.exchange(retained(1, "old"), "PUBACK #1 0x10")
		resumed.exchange(retained(2, "new"), "PUBACK #2 0x10")
		heal()
		time.Sleep(10 * time.Second)
		resumed.exchange(mc.Subscribe("state", 0), "SUBACK #1 0x00", "PUBLISH state=new q0 retain")
	}, withMQTT)
}
