//go:build system

package promises

import (
	"fmt"
	"net"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/mqttclient"
)

// This file holds the AMQP 1.0 and MQTT methods of the features type.

func (f features) amqp10Session() (*amqp10.Conn, *amqp10.Session) {
	ctx := within(f.t, patience)
	conn, err := amqp10.Dial(ctx, "amqp://guest:guest@"+f.node.AMQP, &amqp10.ConnOptions{HostName: "vhost:" + f.vhost})
	check(f.t, err)
	session, err := conn.NewSession(ctx, nil)
	check(f.t, err)
	return conn, session
}

func (f features) receiveAMQP10(session *amqp10.Session) (*amqp10.Receiver, *amqp10.Message) {
	ctx := within(f.t, patience)
	receiver, err := session.NewReceiver(ctx, "/queues/amqp10", &amqp10.ReceiverOptions{Credit: -1})
	check(f.t, err)
	check(f.t, receiver.IssueCredit(1))
	m, err := receiver.Receive(ctx, nil)
	check(f.t, err)
	return receiver, m
}

// writeAMQP10 publishes a message with no AMQP 0-9-1 equivalent. It then settles the message with the "modified" outcome.
func (f features) writeAMQP10() {
	ctx := within(f.t, patience)
	conn, session := f.amqp10Session()
	defer conn.Close()
	sender, err := session.NewSender(ctx, "/queues/amqp10", nil)
	check(f.t, err)
	check(f.t, sender.Send(ctx, &amqp10.Message{Value: uint64(7), Footer: amqp10.Annotations{"x-footer": "kept"}}, nil))
	receiver, m := f.receiveAMQP10(session)
	check(f.t, receiver.ModifyMessage(ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true, Annotations: amqp10.Annotations{"x-reason": "retry"}}))
	receiver, m = f.receiveAMQP10(session) // the redelivery proves that the "modified" outcome was applied
	check(f.t, receiver.ReleaseMessage(ctx, m))
}

func (f features) verifyAMQP10() {
	conn, session := f.amqp10Session()
	defer conn.Close()
	_, m := f.receiveAMQP10(session)
	f.expect("AMQP 1.0 value", m.Value, uint64(7))
	f.expect("AMQP 1.0 footer", m.Footer["x-footer"], "kept")
	f.expect("annotation of the modified outcome", m.Annotations["x-reason"], "retry")
}

func (f features) mqtt(p packet.Connect, want string) *mqttclient.Client {
	f.t.Helper()
	conn, err := net.Dial("tcp", f.node.MQTT)
	check(f.t, err)
	f.t.Cleanup(func() { conn.Close() })
	check(f.t, conn.SetDeadline(time.Now().Add(patience)))
	c := mqttclient.New(conn, packet.V5)
	p.HasUser, p.HasPassword, p.User, p.Password = true, true, f.vhost+":guest", "guest"
	got, err := c.Connect(p)
	check(f.t, err)
	f.expect("MQTT client "+p.ClientID, got.String(), want)
	return c
}

// roundTrip sends a packet and checks the response.
func (f features) roundTrip(c *mqttclient.Client, p mqttclient.Encodable, want string) {
	f.t.Helper()
	check(f.t, c.Send(p))
	got, err := c.Next()
	check(f.t, err)
	f.expect("MQTT response", got.String(), want)
}

func (f features) expectPublish(c *mqttclient.Client, want string) mqttclient.Packet {
	f.t.Helper()
	got, err := c.Next()
	check(f.t, err)
	f.expect("MQTT message", fmt.Sprintf("%s=%s", got.Topic, got.Payload), want)
	return got
}

// subscribeOffline creates a persistent session, subscribes to all topics under the given name, and disconnects.
func (f features) subscribeOffline(name string) {
	c := f.mqtt(mqttclient.Persistent(name), "CONNACK")
	f.roundTrip(c, mqttclient.Subscribe(name+"/#", 1), "SUBACK #1 0x01")
	c.Close()
}

// writeMQTTSession creates an offline session with one queued message. That message is also a retained message.
func (f features) writeMQTTSession(name string) {
	f.subscribeOffline(name)
	p := mqttclient.Publish(1, name+"/old", "stored", 1)
	p.Retain, p.Properties = true, packet.Properties{}.AppendString(packet.ContentType, "text/plain").AppendUser("a", "1").AppendUser("a", "2")
	c := f.mqtt(mqttclient.Clean("writer"), "CONNACK")
	f.roundTrip(c, p, "PUBACK #1")
	c.Close()
}

// writeMQTT is like writeMQTTSession, but also creates a delayed Will Message and an unfinished QoS 2 handshake.
func (f features) writeMQTT() {
	f.writeMQTTSession("offline")
	f.writeInboundQoS2("offline")
	lost := mqttclient.Persistent("lost")
	lost.Will = &packet.Will{Topic: "wills/lost", QoS: 1, Payload: []byte("gone"), Properties: packet.Properties{}.AppendNumber(packet.WillDelay, 3600)}
	f.mqtt(lost, "CONNACK").Close()
}

// writeInboundQoS2 leaves a publisher's QoS 2 handshake unfinished. The message waits in an offline session.
func (f features) writeInboundQoS2(name string) {
	f.subscribeOffline(name + "-observer")
	c := f.mqtt(mqttclient.Persistent(name+"-publisher"), "CONNACK")
	f.roundTrip(c, mqttclient.Publish(9, name+"-observer/once", "9", 2), "PUBREC #9")
	c.Close()
}

// verifyInboundQoS2 checks that a resent QoS 2 message is not stored again.
func (f features) verifyInboundQoS2(name string) {
	topic := name + "-observer/"
	c := f.mqtt(mqttclient.Persistent(name+"-publisher"), "CONNACK present")
	again := mqttclient.Publish(9, topic+"once", "9", 2)
	again.Dup = true
	f.roundTrip(c, again, "PUBREC #9")
	f.roundTrip(c, mqttclient.Ack(packet.PUBREL, 9), "PUBCOMP #9")
	f.roundTrip(c, mqttclient.Publish(10, topic+"next", "10", 1), "PUBACK #10")
	observer := f.mqtt(mqttclient.Persistent(name+"-observer"), "CONNACK present")
	f.expectPublish(observer, topic+"once=9")
	f.expectPublish(observer, topic+"next=10")
}

// verifyMQTTWill checks that the Will Message is still pending.
func (f features) verifyMQTTWill() {
	c := f.mqtt(mqttclient.Clean("will-reader"), "CONNACK")
	f.roundTrip(c, mqttclient.Subscribe("wills/lost", 1), "SUBACK #1 0x01")
	f.api("DELETE /warren/mqtt/sessions/@/lost")
	f.expectPublish(c, "wills/lost=gone")
}

func (f features) verifyMQTT() {
	for _, name := range []string{"restored", "offline"} {
		session := f.mqtt(mqttclient.Persistent(name), "CONNACK present")
		contentType, _ := f.expectPublish(session, name+"/old=stored").Properties.Find(packet.ContentType)
		f.expect("MQTT content type", string(contentType.Value), "text/plain")
		c := f.mqtt(mqttclient.Clean("reader-"+name), "CONNACK")
		f.roundTrip(c, mqttclient.Publish(1, name+"/new", "routed", 1), "PUBACK #1")
		f.expectPublish(session, name+"/new=routed")
		f.roundTrip(c, mqttclient.Subscribe(name+"/old", 0), "SUBACK #1 0x00")
		f.expectPublish(c, name+"/old=stored")
	}
}
