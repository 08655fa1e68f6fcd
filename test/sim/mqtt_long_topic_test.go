//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestLongMQTTTopicsSurviveARestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.change(c.Machines[0], http.MethodPut, "/api/vhosts/other", "")
		retainInMeta(t, c.Machines[0], "other", "t", 1) // $SYS must not count another virtual host's message
		long := strings.Repeat("line-1.5/", 500)
		subscriber := connectMQTT(t, c, 0, mc.Persistent("c"), "CONNACK")
		subscriber.exchange(mc.Subscribe(long+"own", 1), "SUBACK #1 0x01")
		subscriber.exchange(mc.Subscribe("$share/g/"+long+"will", 1), "SUBACK #1 0x01")
		subscriber.Close()
		connect := mc.Clean("device")
		connect.Will = &packet.Will{Topic: long + "will", Payload: []byte("gone"), QoS: 1}
		device := connectMQTT(t, c, 1, connect, "CONNACK")
		defer device.Close()
		device.exchange(retainedPublish(long+"kept", "1"), "PUBACK #1 0x10")
		c.restartAll((*Machine).Crash)

		subscriber = connectMQTT(t, c, 2, mc.Persistent("c"), "CONNACK present")
		defer subscriber.Close()
		subscriber.exchange(nil, "PUBLISH #49153 "+long+"will=gone q1")
		subscriber.exchange(mc.Subscribe(long+"+", 0), "SUBACK #1 0x00", "PUBLISH "+long+"kept=1 q0 retain")
		const count = "$SYS/broker/retained messages/count"
		subscriber.exchange(mc.Subscribe(count, 0), "SUBACK #1 0x00", "PUBLISH "+count+"=1 q0 retain")
		subscriber.exchange(mc.Unsubscribe(long+"own"), "UNSUBACK #1")
		c.VerifyReplicas()
	}, withMQTT)
}
