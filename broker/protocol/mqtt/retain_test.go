package mqtt

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestRefusedRetainedMessageRemovesTheOldOneAndKeepsTheConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.state.Limits.RetainedBytes = 20
		large := strings.Repeat("x", 21)
		live, c := r.subscriber(v3, mc.Clean("live"), "a", 0), r.connect(v3, mc.Clean("c"))
		c.send(retained(mc.Publish(0, "a", "old", 0)), retained(mc.Publish(1, "a", large, 1))).expectOnly("PUBACK #1")
		live.expectOnly("PUBLISH a=old q0", "PUBLISH a="+large+" q0")
		c.send(retained(mc.Publish(0, "b", large, 0)), retained(mc.Publish(2, "b", "new", 1))).expectOnly("PUBACK #2")
		r.subscriber(v3, mc.Clean("late"), "+", 0).expectOnly("PUBLISH b=new q0 retain")
	})
}

func TestRefusalOfARetainedMessageIsExplainedUnlessTheClientDeclines(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.state.Limits.RetainedBytes = 1
		for wanted := range uint32(2) {
			connect := mc.Clean("")
			connect.Properties = number(packet.RequestProblemInformation, wanted)
			ack := r.connect(v5, connect).send(retained(mc.Publish(1, "a", "x", 1))).next()
			if strings.Contains(string(ack.Properties), "max_size_bytes") != (wanted == 1) {
				t.Errorf("with Request Problem Information %d, %v has the properties %q", wanted, ack, ack.Properties)
			}
		}
	})
}
