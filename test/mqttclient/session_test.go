package mqttclient

import (
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

func ackFromServer(t packet.Type, id uint16, reason packet.Reason) Packet {
	return Packet{Type: t, Publish: packet.Publish{ID: id}, Reasons: []packet.Reason{reason}}
}

func mustHandle(t *testing.T, s *Session, p Packet, step Step, reply Encodable) {
	t.Helper()
	if o, err := s.Handle(p); err != nil || o.Step != step || !reflect.DeepEqual(o.Reply, reply) {
		t.Fatalf("%v: got %+v, %v; want step %d and the reply %v", p, o, err, step, reply)
	}
}

func TestSessionResendsInOrder(t *testing.T) {
	var s Session
	for _, id := range []uint16{9, 3, 5} {
		s.Store(Publish(id, "t", "x", 2))
	}
	mustHandle(t, &s, ackFromServer(packet.PUBREC, 9, packet.Success), Accepted, Ack(packet.PUBREL, 9))
	mustHandle(t, &s, ackFromServer(packet.PUBREC, 3, packet.QuotaExceeded), Refused, nil)
	again := Publish(5, "t", "x", 2)
	again.Dup = true
	if got := s.Resend(); !reflect.DeepEqual(got, []Encodable{Ack(packet.PUBREL, 9), again}) {
		t.Errorf("resent %+v", got)
	}
	mustHandle(t, &s, ackFromServer(packet.PUBCOMP, 9, packet.PacketIdentifierNotFound), Completed, nil)
	if _, err := s.Handle(ackFromServer(packet.PUBCOMP, 5, packet.Success)); err == nil {
		t.Error("PUBCOMP was accepted before PUBREC")
	}
}

func TestSessionRemembersAPacketIDOnlyUntilPubrel(t *testing.T) {
	var s Session
	p := Packet{Type: packet.PUBLISH, Publish: *Publish(7, "t", "x", 2)}
	mustHandle(t, &s, p, Received, Ack(packet.PUBREC, 7))
	p.Dup = true
	mustHandle(t, &s, p, Nothing, Ack(packet.PUBREC, 7))
	other := p
	other.Payload = []byte("y")
	if _, err := s.Handle(other); err == nil {
		t.Error("another message with the same packet ID was accepted")
	}
	mustHandle(t, &s, ackFromServer(packet.PUBREL, 7, packet.Success), Released, Ack(packet.PUBCOMP, 7))
	mustHandle(t, &s, p, Received, Ack(packet.PUBREC, 7)) // PUBREL frees the packet ID, so the same PUBLISH now counts as a new message; this lets tests detect duplicates
}
