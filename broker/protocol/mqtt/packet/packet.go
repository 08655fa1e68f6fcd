// Package packet encodes and decodes MQTT 3.1, 3.1.1 and 5.0 packets.
//
// The package has no sockets, goroutines or broker state. A caller first reads the fixed header with ParseHeader and enforces any size
// limit. It then passes the body to the Parse method of the packet's type. Parsed byte slices point into the body. Publish and Ack are
// parsed and encoded without allocating.
//
// Parsing is strict. Every failure is an *Error with the reason code required by MQTT 5.0. Package broker/topicfilter validates topic
// filters. The Append methods do not validate their input.
package packet

import "fmt"

// Version is the protocol level of a CONNECT packet.
type Version uint8

// The protocol versions.
const (
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

func (v Version) String() string {
	switch v {
	case V31:
		return "3.1"
	case V311:
		return "3.1.1"
	case V5:
		return "5.0"
	}
	return fmt.Sprintf("level %d", uint8(v))
}

// Type is the type of a control packet.
type Type uint8

// The packet types.
const (
	CONNECT Type = iota + 1
	CONNACK
	PUBLISH
	PUBACK
	PUBREC
	PUBREL
	PUBCOMP
	SUBSCRIBE
	SUBACK
	UNSUBSCRIBE
	UNSUBACK
	PINGREQ
	PINGRESP
	DISCONNECT
	AUTH
)

var typeNames = [...]string{
	"will properties", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP",
	"SUBSCRIBE", "SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH",
}

// will is a pseudo packet type for the Will Properties in CONNECT. No real packet has type 0.
const will Type = 0

func (t Type) String() string { return typeNames[t&0x0F] }

// reservedFlags returns the required fixed header flags for t. It does not apply to PUBLISH.
func (t Type) reservedFlags() uint8 {
	if t == PUBREL || t == SUBSCRIBE || t == UNSUBSCRIBE {
		return 0b0010
	}
	return 0
}

const (
	// MaxHeaderSize is the largest size of a fixed header.
	MaxHeaderSize = 5
	// MaxSize is the largest packet size allowed by the protocol.
	MaxSize = MaxHeaderSize + maxVarint

	maxVarint = 268_435_455

	flagRetain = 0b0001
	flagDup    = 0b1000
)

// Header is the fixed header of a packet.
type Header struct {
	Type     Type
	Flags    uint8
	Size     int // length of the header itself
	BodySize int // the remaining length
}

// PacketSize returns the size of the whole packet. The Maximum Packet Size property applies to this size.
func (h Header) PacketSize() int { return h.Size + h.BodySize }

// ParseHeader parses the fixed header at the start of b. It returns false if the header is incomplete. Pass version 0 until CONNECT has
// been read.
func ParseHeader(v Version, b []byte) (h Header, ok bool, err error) {
	if len(b) == 0 {
		return h, false, nil
	}
	h.Type, h.Flags = Type(b[0]>>4), b[0]&0x0F
	if err := h.check(v); err != nil {
		return h, false, err
	}
	for i, digit := range b[1:] {
		h.BodySize |= int(digit&0x7F) << (7 * i)
		switch {
		case digit == 0 && i > 0 && v == V5:
			return h, false, malformed("the remaining length of %v is not encoded in the fewest bytes", h.Type)
		case digit < 0x80:
			h.Size = i + 2
			if (h.Type == PINGREQ || h.Type == PINGRESP) && h.BodySize != 0 {
				return h, false, malformed("%v has a body of %d bytes; it must have none", h.Type, h.BodySize)
			}
			return h, true, nil
		case i == 3:
			return h, false, malformed("the remaining length of %v is longer than 4 bytes", h.Type)
		}
	}
	return h, false, nil
}

func (h Header) check(v Version) error {
	if h.Type == will || (h.Type == AUTH && v != V5) {
		return malformed("packet type %d is reserved", h.Type)
	}
	if h.Type == PUBLISH {
		return nil
	}
	flags, want := h.Flags, h.Type.reservedFlags()
	if v == V31 { // MQTT 3.1 reserves no flags. It only prescribes the QoS of PUBREL, SUBSCRIBE and UNSUBSCRIBE.
		flags &^= flagDup | flagRetain
		if want == 0 {
			flags = 0
		}
	}
	if flags != want {
		return malformed("the flags of %v are %04b; they must be %04b", h.Type, h.Flags, want)
	}
	return nil
}

// appendHeader appends the fixed header of every type but PUBLISH.
func appendHeader(dst []byte, t Type, bodySize int) []byte {
	return appendVarint(append(dst, byte(t)<<4|t.reservedFlags()), uint32(bodySize))
}

// appendPacket appends a packet whose body is already encoded.
func appendPacket(dst []byte, t Type, body []byte) []byte {
	return append(appendHeader(dst, t, len(body)), body...)
}

// AppendPing appends PINGREQ or PINGRESP.
func AppendPing(dst []byte, t Type) []byte { return appendHeader(dst, t, 0) }
