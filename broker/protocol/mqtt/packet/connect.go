package packet

// Connect is a CONNECT packet.
type Connect struct {
	Version    Version
	Bridge     bool // the client is a Mosquitto bridge, which expects No Local and Retain As Published
	CleanStart bool
	KeepAlive  uint16 // in seconds
	Properties Properties
	ClientID   string
	Will       *Will

	HasUser, HasPassword bool
	User, Password       string
}

// Will is the will message of a CONNECT packet.
type Will struct {
	Topic      string
	QoS        uint8
	Retain     bool
	Properties Properties
	Payload    []byte
}

const (
	connectReserved   = 0x01
	connectClean      = 0x02
	connectWill       = 0x04
	connectWillQoS    = 0x18
	connectWillRetain = 0x20
	connectPassword   = 0x40
	connectUser       = 0x80

	// bridgeBit is set in the protocol level by Mosquitto's bridges.
	bridgeBit = 0x80
)

func protocolName(v Version) string {
	if v == V31 {
		return "MQIsdp"
	}
	return "MQTT"
}

// PeekVersion returns the protocol version of the CONNECT packet at the start of b, or 0 if b does not start with a supported one. It
// returns false if it needs more bytes. With it, a caller can refuse a packet in the client's version without reading the whole packet.
func PeekVersion(b []byte) (v Version, ok bool) {
	h, ok, err := ParseHeader(V31, b) // the most lenient version
	if err != nil || (len(b) > 0 && h.Type != CONNECT) {
		return 0, true
	}
	const longestStart = len("\x00\x06MQIsdp\x03")
	end := h.Size + min(h.BodySize, longestStart)
	if !ok || len(b) < end {
		return 0, false
	}
	var c Connect
	if c.parseProtocol(&decoder{of: CONNECT, b: b[h.Size:end]}) != nil {
		return 0, true
	}
	return c.Version, true
}

// Parse parses the packet's body. Errors never quote the packet, because it has credentials.
//
// On error, the caller should respond using protocol version c.Version. Version 0 means that the peer does not speak MQTT.
func (c *Connect) Parse(body []byte) error {
	*c = Connect{}
	d := decoder{of: CONNECT, b: body}
	if err := c.parseProtocol(&d); err != nil {
		return err
	}
	level := c.Version
	flags := d.connectFlags(level)
	c.CleanStart, c.HasUser, c.HasPassword = flags&connectClean != 0, flags&connectUser != 0, flags&connectPassword != 0
	c.KeepAlive = d.uint16()
	c.Properties = d.properties(level, CONNECT)
	c.ClientID = string(d.text("client identifier"))
	if flags&connectWill != 0 {
		c.Will = d.will(level, flags)
	}
	// MQTT 3.1 lets a packet end before the user name or the password, even if their flags are set.
	c.HasUser = c.HasUser && (level != V31 || len(d.b) > 0)
	if c.HasUser {
		c.User = string(d.text("user name"))
	}
	c.HasPassword = c.HasPassword && (level != V31 || len(d.b) > 0)
	if c.HasPassword {
		c.Password = string(d.binary())
	}
	return d.finish()
}

// parseProtocol reads the protocol name and level.
func (c *Connect) parseProtocol(d *decoder) error {
	name, level := string(d.binary()), Version(d.uint8())
	if d.err != nil || (name != protocolName(V31) && name != protocolName(V5)) {
		return malformed("invalid CONNECT: the protocol name must be MQTT or MQIsdp")
	}
	if level == V31|bridgeBit || level == V311|bridgeBit {
		c.Bridge, level = true, level&^bridgeBit
	}
	if level < V31 || level > V5 || name != protocolName(level) {
		c.Version = V311
		return Errorf(UnsupportedProtocolVersion, "protocol %s level %d is not supported; use MQTT 3.1, 3.1.1 or 5.0", name, uint8(level))
	}
	c.Version = level
	return nil
}

func (d *decoder) connectFlags(v Version) uint8 {
	flags := d.uint8()
	if v == V31 { // clear the bits that MQTT 3.1 leaves unused
		flags &^= connectReserved | bit(flags&connectWill == 0, connectWillQoS|connectWillRetain)
	}
	switch {
	case flags&connectReserved != 0:
		d.fail(MalformedPacket, "the reserved flag is set")
	case flags&connectWillQoS == connectWillQoS:
		d.fail(MalformedPacket, "the will's QoS is 3")
	case flags&connectWill == 0 && flags&(connectWillQoS|connectWillRetain) != 0:
		d.fail(MalformedPacket, "Will QoS or Will Retain is set without a will")
	}
	return flags
}

func (d *decoder) will(v Version, flags uint8) *Will {
	w := &Will{QoS: flags & connectWillQoS >> 3, Retain: flags&connectWillRetain != 0}
	w.Properties = d.properties(v, will)
	w.Topic = string(d.topic("will topic"))
	if w.Topic == "" {
		d.fail(TopicNameInvalid, "the will topic is empty")
	}
	w.Payload = d.binary()
	return w
}

// Append appends the packet in the version c.Version.
func (c *Connect) Append(dst []byte) []byte {
	flags := bit(c.CleanStart, connectClean) | bit(c.HasUser, connectUser) | bit(c.HasPassword, connectPassword)
	if w := c.Will; w != nil {
		flags |= connectWill | w.QoS<<3 | bit(w.Retain, connectWillRetain)
	}
	b := append(appendField(nil, protocolName(c.Version)), byte(c.Version)|bit(c.Bridge, bridgeBit), flags)
	b = c.Properties.appendTo(appendUint16(b, c.KeepAlive), c.Version)
	b = appendField(b, c.ClientID)
	if w := c.Will; w != nil {
		b = appendField(appendField(w.Properties.appendTo(b, c.Version), w.Topic), w.Payload)
	}
	if c.HasUser {
		b = appendField(b, c.User)
	}
	if c.HasPassword {
		b = appendField(b, c.Password)
	}
	return appendPacket(dst, CONNECT, b)
}

// Connack is a CONNACK packet.
type Connack struct {
	SessionPresent bool // not sent in MQTT 3.1
	Reason         Reason
	Properties     Properties
}

// Parse parses the packet's body.
func (c *Connack) Parse(v Version, body []byte) error {
	d := decoder{of: CONNACK, b: body}
	flags := d.uint8()
	if flags > 1 {
		d.fail(MalformedPacket, "a reserved flag is set")
	}
	*c = Connack{SessionPresent: flags == 1 && v != V31}
	if v == V5 {
		c.Reason = d.reason()
	} else if code := d.uint8(); int(code) < len(returnCodes) {
		c.Reason = returnCodes[code]
	} else {
		d.fail(ProtocolError, "return code %d is reserved", code)
	}
	c.Properties = d.properties(v, CONNACK)
	return d.finish()
}

// Append appends the packet.
func (c *Connack) Append(dst []byte, v Version) []byte {
	code := byte(c.Reason)
	if v != V5 {
		code = c.Reason.returnCode()
	}
	dst = appendHeader(dst, CONNACK, 2+c.Properties.size(v))
	return c.Properties.appendTo(append(dst, bit(c.SessionPresent && v != V31, 1), code), v)
}

// Control is a DISCONNECT or AUTH packet.
type Control struct {
	Type       Type
	Reason     Reason
	Properties Properties
}

// Parse parses the body of a packet of type t.
func (c *Control) Parse(v Version, t Type, body []byte) error {
	d := decoder{of: t, b: body}
	c.Type = t
	c.Reason, c.Properties = d.outcome(v)
	return d.finish()
}

// Append appends the packet.
func (c *Control) Append(dst []byte, v Version) []byte {
	dst = appendHeader(dst, c.Type, outcomeSize(v, c.Reason, c.Properties))
	return appendOutcome(dst, v, c.Reason, c.Properties)
}
