package mqttclient

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

// Session is the client-side state of a persistent session (section 4 of MQTT 3.1.1 and 5.0). It does no I/O. Its methods return packets
// for the caller to send, and any of these packets may be lost if the connection fails.
type Session struct {
	sent     []*outgoing       // in-flight messages, in their original publish order
	received map[uint16][]byte // the payloads of QoS 2 messages that wait for PUBREL
}

type outgoing struct {
	packet.Publish
	accepted bool // PUBREC has arrived
}

// Step is a stage in a message's QoS flow. Packets from the server advance the flow.
type Step uint8

// The steps for sent messages come first, followed by the steps for received messages.
const (
	Nothing   Step = iota
	Accepted       // PUBACK or PUBREC
	Refused        // PUBACK or PUBREC with a failure reason code
	Completed      // PUBCOMP
	Received       // a PUBLISH to deliver to the application
	Released       // the PUBREL of a received message
)

// Outcome is the result of handling a packet.
type Outcome struct {
	Step    Step
	Payload []byte    // payload of the affected message
	Reply   Encodable // packet to send in response, or nil
}

// InFlight returns the number of sent messages whose QoS flow is not complete.
func (s *Session) InFlight() int { return len(s.sent) }

// Uses reports whether a sent message still occupies a packet ID.
func (s *Session) Uses(id uint16) bool { return s.find(id) >= 0 }

func (s *Session) find(id uint16) int {
	return slices.IndexFunc(s.sent, func(o *outgoing) bool { return o.ID == id })
}

// Store keeps a QoS 1 or 2 message until its QoS flow is complete. Call it before sending the message.
func (s *Session) Store(p *packet.Publish) { s.sent = append(s.sent, &outgoing{Publish: *p}) }

// Resend returns the packets to retransmit after the CONNACK of a resumed session.
func (s *Session) Resend() (packets []Encodable) {
	for _, o := range s.sent {
		if o.Dup = true; o.accepted {
			packets = append(packets, Ack(packet.PUBREL, o.ID))
		} else {
			packets = append(packets, &o.Publish)
		}
	}
	return packets
}

// Handle applies a PUBLISH packet or an acknowledgement. An error means that the server broke the protocol.
func (s *Session) Handle(p Packet) (Outcome, error) {
	switch p.Type {
	case packet.PUBLISH:
		return s.receive(p)
	case packet.PUBREL:
		// An unknown ID is normal: the server repeats PUBREL if it has missed PUBCOMP.
		o := Outcome{Reply: Ack(packet.PUBCOMP, p.ID)}
		if payload, known := s.received[p.ID]; known {
			o.Step, o.Payload = Released, payload
			delete(s.received, p.ID)
		}
		return o, nil
	case packet.PUBACK, packet.PUBREC, packet.PUBCOMP:
		return s.acknowledge(p)
	}
	return Outcome{}, fmt.Errorf("unexpected %v", p)
}

func (s *Session) receive(p Packet) (Outcome, error) {
	o := Outcome{Step: Received, Payload: p.Payload}
	earlier, known := s.received[p.ID]
	switch {
	case known && (p.QoS != 2 || !bytes.Equal(earlier, p.Payload)):
		return Outcome{}, fmt.Errorf("%v reuses the packet ID of %.64q before its PUBREL", p, earlier)
	case known && !p.Dup:
		return Outcome{}, fmt.Errorf("%v is repeated without DUP", p)
	case known:
		return Outcome{Reply: Ack(packet.PUBREC, p.ID)}, nil
	case p.QoS == 1:
		o.Reply = Ack(packet.PUBACK, p.ID)
	case p.QoS == 2:
		if s.received == nil {
			s.received = map[uint16][]byte{}
		}
		s.received[p.ID], o.Reply = p.Payload, Ack(packet.PUBREC, p.ID)
	}
	return o, nil
}

func (s *Session) acknowledge(p Packet) (Outcome, error) {
	i := s.find(p.ID)
	if i < 0 || s.sent[i].awaits() != p.Type {
		return Outcome{}, fmt.Errorf("no message waits for %v", p)
	}
	sent := s.sent[i]
	o := Outcome{Step: Accepted, Payload: sent.Payload}
	switch {
	case p.Type == packet.PUBCOMP: // ignore the reason code, which may be "ID not found" after a resent PUBREL
		o.Step = Completed
	case p.Reasons[0].Failed():
		o.Step = Refused
	case p.Type == packet.PUBREC:
		sent.accepted, o.Reply = true, Ack(packet.PUBREL, p.ID)
		return o, nil
	}
	s.sent = slices.Delete(s.sent, i, i+1)
	return o, nil
}

func (o *outgoing) awaits() packet.Type {
	switch {
	case o.QoS == 1:
		return packet.PUBACK
	case o.accepted:
		return packet.PUBCOMP
	}
	return packet.PUBREC
}
