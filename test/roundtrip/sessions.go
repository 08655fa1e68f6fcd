package roundtrip

import (
	"fmt"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/chaos/workload"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// session is a persistent MQTT session. It subscribes to one topic, named after its client ID.
type session struct {
	id      string
	version packet.Version
	qos     uint8
	// Message counts: deliveries that the client completes, deliveries that it leaves unfinished, and messages published after it
	// disconnects.
	completed, unfinished, backlog int
	retain                         bool // the session's topic has a retained message
}

func (g *generator) addSession(q workload.SeamQueue) {
	s := session{id: q.Name, version: pick(g, packet.V311, packet.V5), qos: 1, backlog: g.IntN(6), retain: g.oneIn(2)}
	switch {
	case q.AtMostOnce:
		s.qos = 0
	case g.features == AllFeatures && !g.oneIn(3):
		s.qos, s.completed, s.unfinished = 2, g.IntN(3), g.IntN(4)
	}
	g.sessions = append(g.sessions, s)
}

// device is one MQTT connection.
type device struct {
	*mc.Client
	c       *client
	state   mc.Session
	present bool
}

func (c *client) connectMQTT(version packet.Version, connect packet.Connect) *device {
	d := &device{Client: mc.New(c.dial(c.MQTT), version), c: c}
	connect.HasUser, connect.User, connect.HasPassword, connect.Password = true, c.VHost+":guest", true, "guest"
	connack, err := d.Connect(connect)
	c.check(err)
	if connack.Reasons[0].Failed() {
		c.t.Fatalf("%s: %v", connect.ClientID, connack)
	}
	d.present = connack.SessionPresent
	return d
}

func (d *device) next() mc.Packet {
	p, err := d.Next()
	d.c.check(err)
	return p
}

// call sends a packet and returns the response, which must report success.
func (d *device) call(request mc.Encodable, want packet.Type) mc.Packet {
	d.c.check(d.Send(request))
	p := d.next()
	if p.Type != want || p.Reasons[0].Failed() {
		d.c.t.Fatalf("got %v, want a successful %v", p, want)
	}
	return p
}

// disconnect returns when the broker has closed the connection.
func (d *device) disconnect() {
	d.c.check(d.Send(&packet.Control{Type: packet.DISCONNECT}))
	for err := error(nil); err == nil; {
		_, err = d.Next()
	}
}

func (s session) publish(from *device, payload string, retain bool) {
	p := mc.Publish(1, s.id, payload, max(s.qos, 1))
	p.Retain = retain
	if s.qos < 2 {
		from.call(p, packet.PUBACK)
		return
	}
	from.call(p, packet.PUBREC)
	from.call(mc.Ack(packet.PUBREL, 1), packet.PUBCOMP)
}

// build creates the session and returns the unfinished QoS 2 messages. The client must remember their packet IDs.
func (s session) build(c *client) (unfinished []mc.Packet) {
	publisher, subscriber := c.connectMQTT(packet.V5, mc.Clean(s.id+"-publisher")), c.connectMQTT(s.version, mc.Persistent(s.id))
	subscriber.call(mc.Subscribe(s.id, packet.Options(s.qos)), packet.SUBACK)
	for i := range s.completed {
		s.publish(publisher, fmt.Sprint("completed", i), false)
		id := subscriber.next().ID
		subscriber.call(mc.Ack(packet.PUBREC, id), packet.PUBREL)
		c.check(subscriber.Send(mc.Ack(packet.PUBCOMP, id)))
	}
	for i := range s.unfinished {
		s.publish(publisher, fmt.Sprint("unfinished", i), false)
		unfinished = append(unfinished, subscriber.next())
		if i < s.unfinished/2 { // advance half of the messages to PUBREL, and treat that PUBREL as lost
			subscriber.call(mc.Ack(packet.PUBREC, unfinished[i].ID), packet.PUBREL)
		}
	}
	subscriber.disconnect()
	for i := range s.backlog {
		s.publish(publisher, fmt.Sprint("backlog", i), s.retain)
	}
	publisher.disconnect()
	return unfinished
}

// observe records the messages delivered to the resumed session and to a new subscriber.
func (s session) observe(c *client, unfinished []mc.Packet, o Observation) {
	subscriber := c.connectMQTT(s.version, mc.Persistent(s.id))
	for _, p := range unfinished {
		_, err := subscriber.state.Handle(p)
		c.check(err)
	}
	publisher, visitor := c.connectMQTT(packet.V5, mc.Clean(s.id+"-publisher")), c.connectMQTT(packet.V5, mc.Clean(s.id+"-visitor"))
	visitor.call(mc.Subscribe(s.id, 1), packet.SUBACK)
	s.publish(publisher, endMarker, false)
	o[Subject{Retained, s.id}] = visitor.receiveToEnd()
	if subscriber.present {
		o[Subject{Session, s.id}] = subscriber.receiveToEnd()
	}
}

// receiveToEnd returns the messages received before the end marker. It stops early if the broker violates the protocol.
func (d *device) receiveToEnd() (records []Record) {
	for len(records) == 0 || records[len(records)-1].ID != endMarker {
		p := d.next()
		outcome, err := d.state.Handle(p)
		if err != nil {
			return append(records, Record{ID: err.Error()})
		}
		if outcome.Reply != nil {
			d.c.check(d.Send(outcome.Reply))
		}
		if outcome.Step == mc.Received {
			records = append(records, newRecord(string(p.Payload), object{"topic": string(p.Topic), "qos": p.QoS, "retain": p.Retain}))
		}
	}
	return records
}
