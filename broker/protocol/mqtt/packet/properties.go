package packet

import (
	"encoding/binary"
	"iter"
)

// PropertyID identifies a property of MQTT 5.0.
type PropertyID uint8

// The properties.
const (
	PayloadFormat                   PropertyID = 0x01
	MessageExpiry                   PropertyID = 0x02
	ContentType                     PropertyID = 0x03
	ResponseTopic                   PropertyID = 0x08
	CorrelationData                 PropertyID = 0x09
	SubscriptionIdentifier          PropertyID = 0x0B
	SessionExpiry                   PropertyID = 0x11
	AssignedClientIdentifier        PropertyID = 0x12
	ServerKeepAlive                 PropertyID = 0x13
	AuthenticationMethod            PropertyID = 0x15
	AuthenticationData              PropertyID = 0x16
	RequestProblemInformation       PropertyID = 0x17
	WillDelay                       PropertyID = 0x18
	RequestResponseInformation      PropertyID = 0x19
	ResponseInformation             PropertyID = 0x1A
	ServerReference                 PropertyID = 0x1C
	ReasonString                    PropertyID = 0x1F
	ReceiveMaximum                  PropertyID = 0x21
	TopicAliasMaximum               PropertyID = 0x22
	TopicAlias                      PropertyID = 0x23
	MaximumQoS                      PropertyID = 0x24
	RetainAvailable                 PropertyID = 0x25
	UserProperty                    PropertyID = 0x26
	MaximumPacketSize               PropertyID = 0x27
	WildcardSubscriptionAvailable   PropertyID = 0x28
	SubscriptionIdentifierAvailable PropertyID = 0x29
	SharedSubscriptionAvailable     PropertyID = 0x2A
)

// kind is the encoding of a property's value.
type kind uint8

const (
	kindFlag kind = iota + 1 // one byte, 0 or 1
	kindUint16
	kindUint32
	kindVarint
	kindText
	kindBinary
	kindPair
)

// Bit sets of the packet types in which a property may appear.
const (
	inMessage   = 1<<PUBLISH | 1<<will
	inHandshake = 1<<CONNECT | 1<<CONNACK
	inResponse  = 1<<CONNACK | 1<<PUBACK | 1<<PUBREC | 1<<PUBREL | 1<<PUBCOMP | 1<<SUBACK | 1<<UNSUBACK | 1<<DISCONNECT | 1<<AUTH
)

// propertyTable is table 2-4 of MQTT 5.0.
var propertyTable = [...]struct {
	name    string
	kind    kind
	in      uint16
	nonzero bool
}{
	PayloadFormat:                   {"Payload Format Indicator", kindFlag, inMessage, false},
	MessageExpiry:                   {"Message Expiry Interval", kindUint32, inMessage, false},
	ContentType:                     {"Content Type", kindText, inMessage, false},
	ResponseTopic:                   {"Response Topic", kindText, inMessage, false},
	CorrelationData:                 {"Correlation Data", kindBinary, inMessage, false},
	SubscriptionIdentifier:          {"Subscription Identifier", kindVarint, 1<<PUBLISH | 1<<SUBSCRIBE, true},
	SessionExpiry:                   {"Session Expiry Interval", kindUint32, inHandshake | 1<<DISCONNECT, false},
	AssignedClientIdentifier:        {"Assigned Client Identifier", kindText, 1 << CONNACK, false},
	ServerKeepAlive:                 {"Server Keep Alive", kindUint16, 1 << CONNACK, false},
	AuthenticationMethod:            {"Authentication Method", kindText, inHandshake | 1<<AUTH, false},
	AuthenticationData:              {"Authentication Data", kindBinary, inHandshake | 1<<AUTH, false},
	RequestProblemInformation:       {"Request Problem Information", kindFlag, 1 << CONNECT, false},
	WillDelay:                       {"Will Delay Interval", kindUint32, 1 << will, false},
	RequestResponseInformation:      {"Request Response Information", kindFlag, 1 << CONNECT, false},
	ResponseInformation:             {"Response Information", kindText, 1 << CONNACK, false},
	ServerReference:                 {"Server Reference", kindText, 1<<CONNACK | 1<<DISCONNECT, false},
	ReasonString:                    {"Reason String", kindText, inResponse, false},
	ReceiveMaximum:                  {"Receive Maximum", kindUint16, inHandshake, true},
	TopicAliasMaximum:               {"Topic Alias Maximum", kindUint16, inHandshake, false},
	TopicAlias:                      {"Topic Alias", kindUint16, 1 << PUBLISH, true},
	MaximumQoS:                      {"Maximum QoS", kindFlag, 1 << CONNACK, false},
	RetainAvailable:                 {"Retain Available", kindFlag, 1 << CONNACK, false},
	UserProperty:                    {"User Property", kindPair, 0xFFFF, false},
	MaximumPacketSize:               {"Maximum Packet Size", kindUint32, inHandshake, true},
	WildcardSubscriptionAvailable:   {"Wildcard Subscription Available", kindFlag, 1 << CONNACK, false},
	SubscriptionIdentifierAvailable: {"Subscription Identifier Available", kindFlag, 1 << CONNACK, false},
	SharedSubscriptionAvailable:     {"Shared Subscription Available", kindFlag, 1 << CONNACK, false},
}

// Properties is an encoded property list without the length prefix. It preserves order and duplicates.
type Properties []byte

// Property is one decoded property. Its slices point into the list.
type Property struct {
	ID     PropertyID
	Number uint32 // the value of an integer property
	Name   []byte // the name of a user property
	Value  []byte // the value of a string, binary or user property
	Raw    []byte // the whole encoding
}

// All iterates over the properties. It stops at the first one that is malformed.
func (p Properties) All() iter.Seq[Property] {
	return func(yield func(Property) bool) {
		for d := (decoder{b: p}); len(d.b) > 0; {
			if property := d.property(); d.err != nil || !yield(property) {
				return
			}
		}
	}
}

// Find returns the first property with that ID.
func (p Properties) Find(id PropertyID) (Property, bool) {
	for property := range p.All() {
		if property.ID == id {
			return property, true
		}
	}
	return Property{}, false
}

// Number returns the value of an integer property, or fallback if the property is absent.
func (p Properties) Number(id PropertyID, fallback uint32) uint32 {
	if property, ok := p.Find(id); ok {
		return property.Number
	}
	return fallback
}

// AppendNumber appends an integer property.
func (p Properties) AppendNumber(id PropertyID, v uint32) Properties {
	p = append(p, byte(id))
	switch propertyTable[id].kind {
	case kindFlag:
		return append(p, byte(v))
	case kindUint16:
		return appendUint16(p, uint16(v))
	case kindUint32:
		return binary.BigEndian.AppendUint32(p, v)
	default:
		return appendVarint(p, v)
	}
}

// AppendString appends a string or binary property.
func (p Properties) AppendString(id PropertyID, v string) Properties {
	return appendField(append(p, byte(id)), v)
}

// AppendUser appends a user property.
func (p Properties) AppendUser(name, value string) Properties {
	return appendField(p.AppendString(UserProperty, name), value)
}

// size returns the encoded size of the list, including its length prefix. It returns 0 before MQTT 5.0.
func (p Properties) size(v Version) int {
	if v != V5 {
		return 0
	}
	return varintSize(len(p)) + len(p)
}

func (p Properties) appendTo(dst []byte, v Version) []byte {
	if v != V5 {
		return dst
	}
	return append(appendVarint(dst, uint32(len(p))), p...)
}

// property reads one property and checks its encoding.
func (d *decoder) property() (p Property) {
	start := d.b
	p.ID = PropertyID(d.uint8())
	if int(p.ID) >= len(propertyTable) || propertyTable[p.ID].kind == 0 {
		d.fail(MalformedPacket, "property 0x%02X is unknown", uint8(p.ID))
		return Property{}
	}
	switch row := &propertyTable[p.ID]; row.kind {
	case kindFlag:
		p.Number = d.integer(1)
	case kindUint16:
		p.Number = d.integer(2)
	case kindUint32:
		p.Number = d.integer(4)
	case kindVarint:
		p.Number = d.varint()
	case kindText:
		p.Value = d.text(row.name)
	case kindBinary:
		p.Value = d.binary()
	case kindPair:
		p.Name = d.text(row.name)
		p.Value = d.text(row.name)
	}
	p.Raw = start[:len(start)-len(d.b)]
	return p
}

// properties reads a list of properties, and checks that it is valid for a packet of type t.
func (d *decoder) properties(v Version, t Type) Properties {
	if v != V5 {
		return nil
	}
	list := d.take(int(d.varint()))
	if len(list) == 0 {
		return nil
	}
	var seen uint64
	inner := decoder{of: t, b: list}
	for len(inner.b) > 0 {
		p := inner.property()
		inner.checkProperty(p, seen)
		seen |= 1 << p.ID
	}
	if seen&(1<<AuthenticationData) != 0 && seen&(1<<AuthenticationMethod) == 0 {
		inner.fail(ProtocolError, "Authentication Data requires an Authentication Method")
	}
	if inner.err != nil {
		d.err, d.b = inner.err, nil
	}
	return list
}

// checkProperty checks that p is allowed in this packet and has a valid value. seen, a bit set of earlier property IDs, detects repeats.
func (d *decoder) checkProperty(p Property, seen uint64) {
	row := &propertyTable[p.ID]
	repeatable := p.ID == UserProperty || (p.ID == SubscriptionIdentifier && d.of == PUBLISH)
	switch {
	case d.err != nil:
	case row.in&(1<<d.of) == 0:
		d.fail(MalformedPacket, "%s is not allowed here", row.name)
	case seen&(1<<p.ID) != 0 && !repeatable:
		d.fail(ProtocolError, "%s appears more than once", row.name)
	case p.ID == TopicAlias && p.Number == 0:
		d.fail(TopicAliasInvalid, "Topic Alias must not be 0")
	case row.nonzero && p.Number == 0:
		d.fail(ProtocolError, "%s must not be 0", row.name)
	case row.kind == kindFlag && p.Number > 1:
		d.fail(ProtocolError, "%s is %d; it must be 0 or 1", row.name, p.Number)
	case p.ID == ResponseTopic && (len(p.Value) == 0 || hasWildcard(p.Value)):
		d.fail(ProtocolError, "Response Topic%s is empty or contains a wildcard", d.quote(p.Value))
	}
}
