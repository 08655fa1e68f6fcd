// Package mqttclient is a minimal MQTT client for tests. A Client keeps no session state and sends no automatic acknowledgements, so the
// test controls every packet. Use a Session to track the state of a persistent session.
package mqttclient

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

// Client is one connection. One goroutine may read while another writes.
type Client struct {
	net.Conn
	Version packet.Version
	in      *bufio.Reader
}

// New returns a client that has not sent CONNECT yet.
func New(conn net.Conn, v packet.Version) *Client {
	return &Client{Conn: conn, Version: v, in: bufio.NewReader(conn)}
}

// Encodable is a packet that Client.Send can send: any packet other than CONNECT.
type Encodable interface {
	Append(dst []byte, v packet.Version) []byte
}

// Send sends the packets in a single write.
func (c *Client) Send(packets ...Encodable) error {
	var b []byte
	for _, p := range packets {
		b = p.Append(b, c.Version)
	}
	_, err := c.Write(b)
	return err
}

// Connect sends CONNECT with the client's MQTT version and reads the response.
func (c *Client) Connect(p packet.Connect) (Packet, error) {
	p.Version = c.Version
	if _, err := c.Write(p.Append(nil)); err != nil {
		return Packet{}, err
	}
	return c.Next()
}

// Packet is a packet from the server. The packet type determines which fields are set.
type Packet struct {
	Type           packet.Type
	packet.Publish // the embedded ID and Properties fields are used by all packet types
	Reasons        []packet.Reason
	SessionPresent bool
}

// Next reads a packet.
func (c *Client) Next() (Packet, error) {
	var head []byte
	for {
		b, err := c.in.ReadByte()
		if err != nil {
			return Packet{}, err
		}
		head = append(head, b)
		h, ok, err := packet.ParseHeader(c.Version, head)
		if err != nil {
			return Packet{}, err
		}
		if ok {
			body := make([]byte, h.BodySize)
			if _, err := io.ReadFull(c.in, body); err != nil {
				return Packet{}, err
			}
			return parse(c.Version, h, body)
		}
	}
}

func parse(v packet.Version, h packet.Header, body []byte) (p Packet, err error) {
	switch p.Type = h.Type; h.Type {
	case packet.PUBLISH:
		err = p.Publish.Parse(v, h.Flags, body)
	case packet.CONNACK:
		var a packet.Connack
		err = a.Parse(v, body)
		p.SessionPresent, p.Reasons, p.Properties = a.SessionPresent, []packet.Reason{a.Reason}, a.Properties
	case packet.SUBACK, packet.UNSUBACK:
		var a packet.Suback
		err = a.Parse(v, h.Type, body)
		p.ID, p.Reasons = a.ID, a.Reasons
	case packet.DISCONNECT, packet.AUTH:
		var a packet.Control
		err = a.Parse(v, h.Type, body)
		p.Reasons, p.Properties = []packet.Reason{a.Reason}, a.Properties
	case packet.PUBACK, packet.PUBREC, packet.PUBREL, packet.PUBCOMP:
		var a packet.Ack
		err = a.Parse(v, h.Type, body)
		p.ID, p.Reasons, p.Properties = a.ID, []packet.Reason{a.Reason}, a.Properties
	}
	return p, err
}

// String describes the packet for comparisons, as in "PUBLISH #1 a/b=hello q1 dup retain", "PUBACK #7 0x10",
// "SUBACK #1 0x00 0x02" or "CONNACK present". A single successful reason code is left out, except in SUBACK.
func (p Packet) String() string {
	words := []string{p.Type.String()}
	add := func(wanted bool, format string, args ...any) {
		if wanted {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	add(p.ID != 0, "#%d", p.ID)
	add(p.Type == packet.PUBLISH, "%s=%.64s q%d", p.Topic, p.Payload, p.QoS)
	add(p.Dup, "dup")
	add(p.Retain, "retain")
	add(p.SessionPresent, "present")
	for _, r := range p.Reasons {
		add(r != packet.Success || len(p.Reasons) > 1 || p.Type == packet.SUBACK, "%v", r)
	}
	return strings.Join(words, " ")
}

// Publish returns a PUBLISH packet. For QoS 0, id must be 0.
func Publish(id uint16, topic, payload string, qos uint8) *packet.Publish {
	return &packet.Publish{ID: id, Topic: []byte(topic), Payload: []byte(payload), QoS: qos}
}

// Ack returns a successful PUBACK, PUBREC, PUBREL or PUBCOMP packet.
func Ack(t packet.Type, id uint16) *packet.Ack { return &packet.Ack{Type: t, ID: id} }

// Subscribe returns a SUBSCRIBE packet with the ID 1.
func Subscribe(filter string, options packet.Options) *packet.Subscribe {
	return &packet.Subscribe{Type: packet.SUBSCRIBE, ID: 1, Filters: []packet.Filter{{Filter: filter, Options: options}}}
}

// Unsubscribe returns an UNSUBSCRIBE packet with the ID 1.
func Unsubscribe(filter string) *packet.Subscribe {
	return &packet.Subscribe{Type: packet.UNSUBSCRIBE, ID: 1, Filters: []packet.Filter{{Filter: filter}}}
}

// Persistent returns a CONNECT packet that resumes a session. In MQTT 5.0, the session expiry is one hour.
func Persistent(clientID string) packet.Connect {
	return packet.Connect{ClientID: clientID, Properties: packet.Properties{}.AppendNumber(packet.SessionExpiry, 3600)}
}

// Clean returns a CONNECT packet for a clean session.
func Clean(clientID string) packet.Connect {
	return packet.Connect{ClientID: clientID, CleanStart: true}
}
