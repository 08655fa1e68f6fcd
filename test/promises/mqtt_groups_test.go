//go:build system

package promises

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/mqttclient"
)

// This file holds the methods of the features type for the MQTT state that level 4 stores in queue groups.

var (
	longTopic = "long/" + strings.Repeat("t", 300)
	// largePayload is too large for a retained message in the meta group, so only a queue group can hold it.
	largePayload = strings.Repeat("p", 1_000_001)
)

func retainedMessage(topic, payload string) *packet.Publish {
	p := mqttclient.Publish(1, topic, payload, 1)
	p.Retain = true
	return p
}

func (f features) writeRetained() {
	long := f.mqtt(mqttclient.Persistent("long-filter"), "CONNACK")
	f.roundTrip(long, mqttclient.Subscribe(longTopic+"/+", 1), "SUBACK #1 0x01")
	long.Close()

	c := f.mqtt(mqttclient.Clean("retainer"), "CONNACK")
	defer c.Close()
	for _, m := range [][2]string{{"kept/large", largePayload}, {"kept/changed", "old"}, {"kept/changed", "new"}, {"kept/deleted", "old"}, {"kept/deleted", ""}} {
		f.roundTrip(c, retainedMessage(m[0], m[1]), "PUBACK #1 0x10") // the code means that the topic has no subscriber
	}
	f.roundTrip(c, retainedMessage(longTopic+"/old", "stored"), "PUBACK #1")

	// The meta group forwards a retained Will Message to the queue group.
	lost := mqttclient.Clean("retained-will")
	lost.Will = &packet.Will{Topic: "kept/will", QoS: 1, Retain: true, Payload: []byte("gone")}
	f.mqtt(lost, "CONNACK").Close()
	eventually(f.t, func() error {
		if code, body := request(f.t, f.node.HTTP, "GET", "/api/warren/mqtt/retained/"+f.vhost+"/kept%2Fwill", ""); code != 200 {
			return fmt.Errorf("the Will Message is not retained: %d %s", code, body)
		}
		return nil
	})
}

func (f features) verifyRetained() {
	c := f.mqtt(mqttclient.Clean("retained-reader"), "CONNACK")
	f.roundTrip(c, mqttclient.Subscribe("kept/#", 0), "SUBACK #1 0x00")
	want := map[string]string{"kept/large": largePayload, "kept/changed": "new", "kept/will": "gone"}
	for range len(want) {
		got, err := c.Next()
		check(f.t, err)
		if payload, ok := want[string(got.Topic)]; !ok || !got.Retain || string(got.Payload) != payload {
			f.t.Errorf("%s: unexpected retained message %v", f.vhost, got)
		}
		delete(want, string(got.Topic))
	}
	code, _ := request(f.t, f.node.HTTP, "GET", "/api/warren/mqtt/retained/"+f.vhost+"/kept%2Fdeleted", "")
	f.expect("status of the deleted retained message", code, 404)

	long := f.mqtt(mqttclient.Persistent("long-filter"), "CONNACK present")
	f.expectPublish(long, longTopic+"/old=stored")
	f.roundTrip(c, mqttclient.Publish(1, longTopic+"/new", "routed", 1), "PUBACK #1")
	f.expectPublish(long, longTopic+"/new=routed")
	f.roundTrip(c, mqttclient.Subscribe(longTopic+"/old", 0), "SUBACK #1 0x00")
	f.expectPublish(c, longTopic+"/old=stored")
}

// writeMQTTFlows leaves two deliveries unfinished: a QoS 2 message that was claimed from a shared subscription, and a retained message.
func (f features) writeMQTTFlows() {
	writer := f.mqtt(mqttclient.Clean("flow-writer"), "CONNACK")
	defer writer.Close()
	member := f.mqtt(mqttclient.Persistent("member"), "CONNACK")
	defer member.Close()
	f.roundTrip(member, mqttclient.Subscribe("$share/group/shared", 2), "SUBACK #1 0x02")
	f.roundTrip(writer, mqttclient.Publish(1, "shared", "claimed", 2), "PUBREC #1")
	f.roundTrip(writer, mqttclient.Ack(packet.PUBREL, 1), "PUBCOMP #1")
	id := f.expectPublish(member, "shared=claimed").ID
	f.roundTrip(member, mqttclient.Ack(packet.PUBREC, id), fmt.Sprintf("PUBREL #%d", id))

	f.roundTrip(writer, retainedMessage("replayed", "stored"), "PUBACK #1 0x10")
	reader := f.mqtt(mqttclient.Persistent("replaying"), "CONNACK")
	defer reader.Close()
	f.roundTrip(reader, mqttclient.Subscribe("replayed", 1), "SUBACK #1 0x01")
	f.expectPublish(reader, "replayed=stored")
}

func (f features) verifyMQTTFlows() {
	member := f.mqtt(mqttclient.Persistent("member"), "CONNACK present")
	resent, err := member.Next()
	check(f.t, err)
	f.expect("packet that continues the outbound QoS 2 handshake", resent.Type, packet.PUBREL)
	check(f.t, member.Send(mqttclient.Ack(packet.PUBCOMP, resent.ID)))
	f.roundTrip(f.mqtt(mqttclient.Clean("flow-writer"), "CONNACK"), mqttclient.Publish(1, "shared", "new", 1), "PUBACK #1")
	f.expectPublish(member, "shared=new")

	replayed := f.expectPublish(f.mqtt(mqttclient.Persistent("replaying"), "CONNACK present"), "replayed=stored")
	f.expect("the unacknowledged retained message is resent", replayed.Retain && replayed.Dup, true)
}
