package packet

// Publish is a PUBLISH packet.
type Publish struct {
	Dup        bool
	QoS        uint8
	Retain     bool
	Topic      []byte // empty if a Topic Alias replaces the topic
	ID         uint16 // 0 with QoS 0
	Properties Properties
	Payload    []byte
}

// Parse parses a PUBLISH packet, given the fixed header's flags and the packet's body.
func (p *Publish) Parse(v Version, flags uint8, body []byte) error {
	d := decoder{of: PUBLISH, b: body}
	*p = Publish{Dup: flags&flagDup != 0, QoS: flags >> 1 & 3, Retain: flags&flagRetain != 0}
	if p.QoS == 3 {
		d.fail(MalformedPacket, "the QoS is 3")
	}
	if p.Dup && p.QoS == 0 && v != V31 {
		d.fail(MalformedPacket, "DUP is set with QoS 0")
	}
	p.Topic = d.topic("topic")
	if p.QoS > 0 {
		p.ID = d.packetID()
	}
	p.Properties = d.properties(v, PUBLISH)
	if len(p.Topic) == 0 && p.Properties.Number(TopicAlias, 0) == 0 {
		d.fail(ProtocolError, "the topic is empty, and there is no Topic Alias")
	}
	p.Payload = d.b
	return d.err
}

func (p *Publish) bodySize(v Version) int {
	n := 2 + len(p.Topic) + p.Properties.size(v) + len(p.Payload)
	if p.QoS > 0 {
		n += 2
	}
	return n
}

// Size returns the size of the encoded packet.
func (p *Publish) Size(v Version) int {
	n := p.bodySize(v)
	return 1 + varintSize(n) + n
}

// AppendHead appends everything except the payload. The caller must write the payload next.
func (p *Publish) AppendHead(dst []byte, v Version) []byte {
	dst = append(dst, byte(PUBLISH)<<4|bit(p.Dup, flagDup)|p.QoS<<1|bit(p.Retain, flagRetain))
	dst = appendField(appendVarint(dst, uint32(p.bodySize(v))), p.Topic)
	if p.QoS > 0 {
		dst = appendUint16(dst, p.ID)
	}
	return p.Properties.appendTo(dst, v)
}

// Append appends the packet.
func (p *Publish) Append(dst []byte, v Version) []byte {
	return append(p.AppendHead(dst, v), p.Payload...)
}

// Ack is a PUBACK, PUBREC, PUBREL or PUBCOMP packet.
type Ack struct {
	Type       Type
	ID         uint16
	Reason     Reason // not sent before MQTT 5.0
	Properties Properties
}

// Parse parses the body of a packet of type t.
func (a *Ack) Parse(v Version, t Type, body []byte) error {
	d := decoder{of: t, b: body}
	a.Type, a.ID = t, d.packetID()
	a.Reason, a.Properties = d.outcome(v)
	return d.finish()
}

// Append appends the packet.
func (a *Ack) Append(dst []byte, v Version) []byte {
	dst = appendHeader(dst, a.Type, 2+outcomeSize(v, a.Reason, a.Properties))
	return appendOutcome(appendUint16(dst, a.ID), v, a.Reason, a.Properties)
}

// outcome reads the optional reason code and properties at the end of an MQTT 5.0 packet.
func (d *decoder) outcome(v Version) (r Reason, p Properties) {
	if v == V5 && len(d.b) > 0 {
		r = d.reason()
	}
	if len(d.b) > 0 {
		p = d.properties(v, d.of)
	}
	return r, p
}

func outcomeSize(v Version, r Reason, p Properties) int {
	switch {
	case v != V5 || (r == Success && len(p) == 0):
		return 0
	case len(p) == 0:
		return 1
	}
	return 1 + p.size(v)
}

func appendOutcome(dst []byte, v Version, r Reason, p Properties) []byte {
	switch outcomeSize(v, r, p) {
	case 0:
		return dst
	case 1:
		return append(dst, byte(r))
	}
	return p.appendTo(append(dst, byte(r)), v)
}
