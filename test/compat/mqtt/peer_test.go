//go:build system

package mqtt

import (
	"cmp"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/compat/transcript"
	"github.com/warrenmq/warren/test/mqttclient"
)

// peer is one MQTT connection.
type peer struct {
	*mqttclient.Client
	s      *script
	name   string
	ids    *packetIDs
	early  []mqttclient.Packet // deliveries received while waiting for a response
	closed bool
}

// peerStep runs a step of the form "NAME VERB ...". The verbs "CONNECT" and "dial" open a connection to the next node. Both accept
// v=VERSION and cert=NAME (TLS with a client certificate). With the option "all", CONNECT also records the CONNACK properties.
func (s *script) peerStep(words []string) {
	name, verb, args := words[0], words[1], words[2:]
	if verb != "CONNECT" && verb != "dial" {
		s.peers[name].step(verb, args)
		return
	}
	o := options{s, args}
	version, _ := o.value("v")
	p := &peer{s: s, name: name, Client: mqttclient.New(s.dial(o), versions[cmp.Or(version, s.version)])}
	if s.peers[name] = p; verb == "dial" {
		return
	}
	c := s.connect(name, p.Version, args)
	if s.sessions[c.ClientID] == nil || c.CleanStart {
		s.sessions[c.ClientID] = &packetIDs{inFlight: map[uint16]int{}}
	}
	p.ids = s.sessions[c.ClientID]
	s.Notef("%s > %s", name, strings.Join(words[1:], " "))
	p.write(c.Append(nil))
	if r, ok := p.response(); ok {
		if !o.has("all") {
			r.Properties = nil
		}
		p.note(r)
		if r.Reasons[0] != packet.Success {
			p.end()
		}
	}
}

func (s *script) dial(o options) net.Conn {
	address := s.Node().MQTT
	name, secure := o.value("cert")
	if secure {
		address = s.secure.address
	}
	conn, err := net.DialTimeout("tcp", address, transcript.Timeout)
	s.Check(err)
	s.T.Cleanup(func() { conn.Close() })
	if secure {
		return tls.Client(conn, s.secure.config(s.T, name))
	}
	return conn
}

// step runs one of these commands on the connection:
//
//	PUBLISH TOPIC PAYLOAD [qN] [id=N] [dup] [retain] PROPERTIES   completes the QoS flow; "hold" stops at PUBREC, "nowait" only sends
//	SUBSCRIBE, UNSUBSCRIBE, PUBREL ID, PINGREQ, AUTH              record the response
//	PUBACK N, PUBREC N, PUBCOMP N [reason=R]                      acknowledge the delivery with the number N
//	DISCONNECT [reason=R] PROPERTIES                              waits until the server closes the connection
//	raw HEX...        sends bytes and records the response
//	read N [hold]     records N deliveries, and acknowledges them unless "hold" is given
//	drain             reads up to the message "end", to prove that nothing else was delivered
//	response, closed  record the next response, or everything up to the end of the connection
//	silent            expects nothing for a moment
//	drop              closes the socket
//
// Any packet can be followed by "probe". A probe sends PINGREQ and records responses until PINGRESP arrives or the connection closes.
func (p *peer) step(verb string, args []string) {
	s, o := p.s, options{p.s, args}
	if p.closed {
		return
	}
	if verb == strings.ToUpper(verb) || verb == "raw" || verb == "drop" {
		s.Notef("%s > %s", p.name, strings.Join(append([]string{verb}, args...), " "))
	}
	switch verb {
	case "read":
		for range s.number(args[0]) {
			p.receive(o.has("hold"))
		}
	case "drain":
		for !p.closed && string(p.receive(false).Payload) != "end" {
		}
	case "response":
		p.noteResponse()
	case "closed":
		p.end()
	case "silent":
		p.silent()
	case "drop":
		p.Close()
	default:
		p.request(verb, args)
	}
}

func (p *peer) request(verb string, args []string) {
	o := options{p.s, args}
	data, responds := p.encode(verb, args)
	switch {
	case o.has("probe"):
		p.write(packet.AppendPing(data, packet.PINGREQ))
		for !p.closed && p.noteResponse().Type != packet.PINGRESP {
		}
	case verb == "DISCONNECT":
		p.write(data)
		p.end()
	case !responds || o.has("nowait"):
		p.write(data)
	default:
		p.write(data)
		if r := p.noteResponse(); r.Type == packet.PUBREC && !r.Reasons[0].Failed() && !o.has("hold") {
			p.write(mqttclient.Ack(packet.PUBREL, r.ID).Append(nil, p.Version))
			p.noteResponse()
		}
	}
}

func (p *peer) encode(verb string, args []string) (data []byte, responds bool) {
	s, o := p.s, options{p.s, args}
	reason, t := packet.Reason(o.number("reason", 0)), packet.CONNECT
	for t < packet.AUTH && t.String() != verb {
		t++
	}
	switch verb {
	case "PUBLISH":
		o.words = args[2:]
		m := mqttclient.Publish(uint16(o.number("id", 1)), s.decode(args[0]), s.decode(args[1]), o.qos())
		m.Dup, m.Retain, m.Properties = o.has("dup"), o.has("retain"), o.properties()
		return m.Append(nil, p.Version), m.QoS > 0
	case "SUBSCRIBE", "UNSUBSCRIBE":
		return s.subscribe(t, args).Append(nil, p.Version), true
	case "PUBREL":
		return mqttclient.Ack(t, uint16(s.number(args[0]))).Append(nil, p.Version), true
	case "PUBACK", "PUBREC", "PUBCOMP":
		return p.acknowledgement(t, p.ids.ids[s.number(args[0])-1], reason), t == packet.PUBREC && !reason.Failed()
	case "PINGREQ":
		return packet.AppendPing(nil, t), true
	case "DISCONNECT", "AUTH":
		return (&packet.Control{Type: t, Reason: reason, Properties: o.properties()}).Append(nil, p.Version), true
	case "raw":
		data, err := hex.DecodeString(strings.TrimSuffix(strings.Join(args, ""), "probe"))
		s.Check(err)
		return data, true
	}
	s.T.Fatalf("unknown step %q", verb)
	return nil, false
}

func (p *peer) acknowledgement(t packet.Type, id uint16, reason packet.Reason) []byte {
	if t != packet.PUBREC || reason.Failed() {
		delete(p.ids.inFlight, id)
	}
	return (&packet.Ack{Type: t, ID: id, Reason: reason}).Append(nil, p.Version)
}

// write sends data to the server. It ignores errors, because the server may close the connection at any point. The next read records that.
func (p *peer) write(data []byte) {
	if p.SetDeadline(time.Now().Add(transcript.Timeout)) == nil {
		_, _ = p.Write(data)
	}
}

// next reads a packet, or records that the connection is closed.
func (p *peer) next() (mqttclient.Packet, bool) {
	if p.closed {
		return mqttclient.Packet{}, false
	}
	p.s.Check(p.SetDeadline(time.Now().Add(transcript.Timeout)))
	r, err := p.Next()
	if _, invalid := errors.AsType[*packet.Error](err); invalid || errors.Is(err, os.ErrDeadlineExceeded) {
		p.s.T.Fatalf("%s: %v", p.name, err)
	}
	if p.closed = err != nil; p.closed {
		p.s.Notef("%s is closed", p.name)
	}
	return r, !p.closed
}

// response returns the next non-PUBLISH packet.
func (p *peer) response() (mqttclient.Packet, bool) {
	for {
		r, ok := p.next()
		if !ok || r.Type != packet.PUBLISH {
			return r, ok
		}
		p.early = append(p.early, r)
	}
}

func (p *peer) noteResponse() mqttclient.Packet {
	r, ok := p.response()
	if ok {
		p.note(r)
		if r.Type == packet.DISCONNECT {
			p.end()
		}
	}
	return r
}

func (p *peer) end() {
	for !p.closed {
		p.noteResponse()
	}
}

func (p *peer) silent() {
	p.s.Check(p.SetDeadline(time.Now().Add(300 * time.Millisecond)))
	r, err := p.Next()
	if !errors.Is(err, os.ErrDeadlineExceeded) || len(p.early) > 0 {
		p.s.T.Fatalf("%s must receive nothing, but got %v, %v, %v", p.name, p.early, r, err)
	}
	p.s.Notef("%s receives nothing", p.name)
}

// receive records the next delivery, which is a PUBLISH or a resent PUBREL.
func (p *peer) receive(hold bool) (r mqttclient.Packet) {
	if len(p.early) > 0 {
		r, p.early = p.early[0], p.early[1:]
	} else if r, _ = p.next(); p.closed {
		return r
	}
	p.note(r)
	if !hold {
		p.complete(r)
	}
	return r
}

// complete acknowledges a delivery, using the handshake that its QoS level requires.
func (p *peer) complete(r mqttclient.Packet) {
	switch {
	case r.QoS == 1:
		p.write(p.acknowledgement(packet.PUBACK, r.ID, packet.Success))
	case r.QoS == 2:
		p.write(p.acknowledgement(packet.PUBREC, r.ID, packet.Success))
		if release, ok := p.response(); ok && (release.Type != packet.PUBREL || release.ID != r.ID) {
			p.s.T.Fatalf("%s got %v in response to the PUBREC for %v", p.name, release, r)
		}
		fallthrough
	case r.Type == packet.PUBREL:
		p.write(p.acknowledgement(packet.PUBCOMP, r.ID, packet.Success))
	}
}

func (p *peer) note(r mqttclient.Packet) {
	if r.ID != 0 && (r.Type == packet.PUBLISH || r.Type == packet.PUBREL) {
		r.ID = uint16(p.ids.number(r.ID))
	}
	r.Payload = []byte(abbreviate(strings.ReplaceAll(string(r.Payload), p.s.Prefix, "~")))
	text := strings.Join(slices.Concat([]string{fmt.Sprint(r)}, describeProperties(r.Properties)), " ")
	p.s.Notef("%s < %s", p.name, abbreviate(text))
}
