package mqtt

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// longTopic returns a topic of n bytes that ends with the given level.
func longTopic(n int, last string) string {
	return strings.Repeat("line-1.5/", n)[:n-len(last)-1] + "/" + last
}

func TestLongTopics(t *testing.T) {
	for _, n := range []int{255, 256, 300, topicfilter.MaxTopicLength - len("$share/g/")} {
		for _, connect := range []packet.Connect{mc.Clean("c"), mc.Persistent("c")} {
			for _, prefix := range []string{"", "$share/g/"} {
				t.Run(fmt.Sprint(n, connect.CleanStart, prefix), func(t *testing.T) {
					for qos := range uint8(3) {
						run(t, func(t *testing.T, r *rig) {
							r.withFlows(level.Fourth)
							topic, properties := longTopic(n, "a"), packet.Properties{}.AppendString(packet.ResponseTopic, longTopic(n, "r"))
							c := r.subscriber(v5, connect, prefix+topic, packet.Options(qos))
							r.publish(mc.Publish(1, longTopic(n, "b"), "other", 1), withProperties(mc.Publish(1, topic, "x", 2), properties))
							p := c.next()
							if string(p.Topic) != topic || string(p.Payload) != "x" || p.QoS != qos || string(p.Properties) != string(properties) {
								t.Errorf("QoS %d: got %.100v", qos, p)
							}
						})
					}
				})
			}
		}
	}
}

func TestResumedSessionKeepsALongFilterAndItsRetainedMessage(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.withFlows(level.Fourth)
		topic := longTopic(1000, "a")
		r.publish(retained(mc.Publish(1, topic, "old", 1)))
		c := r.subscriber(v5, mc.Persistent("c"), longTopic(1000, "+"), 1)
		first := c.next()
		c.drop()
		r.publish(mc.Publish(1, longTopic(1000, "b"), "new", 1))
		r.open(v5, mc.Persistent("c"), "CONNACK present").expectOnly(
			fmt.Sprintf("PUBLISH #%d %s=old q1 dup retain", first.ID, topic), "PUBLISH #1 "+longTopic(1000, "b")+"=new q1")
	})
}

func TestTopicPermissionsSeeTheWholeTopic(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.Topic = &auth.TopicPermission{Write: `\.yes$`, Read: `\.yes$`}
		r.subscriber(v5, mc.Clean("c"), longTopic(300, "yes"), 1).send(mc.Subscribe(longTopic(300, "not"), 1)).expect("SUBACK #1 0x87")
		r.connect(v5, mc.Clean("")).send(mc.Publish(1, longTopic(300, "yes"), "", 1)).expect("PUBACK #1 0x10")
		r.connect(v5, mc.Clean("")).send(mc.Publish(1, longTopic(300, "not"), "", 1)).expect("DISCONNECT 0x87")
	})
}

func TestLongTopicsNeedLevel4(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.SetLevel(level.Third)
		c := r.connect(v5, mc.Persistent("c"))
		c.send(mc.Subscribe(longTopic(256, "a"), 1)).expectOnly("SUBACK #1 0x8F")
		if p := c.send(mc.Publish(1, longTopic(256, "a"), "", 1)).expect("DISCONNECT 0x90"); !strings.Contains(string(p.Properties), "level 4") {
			t.Errorf("the reason is %q", p.Properties)
		}
	})
}

func TestLimitsOfLongSharedSubscriptions(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.withFlows(level.Fourth)
		c := r.connect(v5, mc.Persistent("c"))
		c.send(mc.Subscribe("$share/"+strings.Repeat("n", 256)+"/a", 1)).expectOnly("SUBACK #1 0x8F")
		filter := "$share/g/" + strings.Repeat("x", 65_000)
		for i := range 8 {
			c.subscribe(fmt.Sprint(filter, i), 1)
		}
		c.send(mc.Subscribe(filter, 1)).expect("SUBACK #1 0x97")
	})
}
