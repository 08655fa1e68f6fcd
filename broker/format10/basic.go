package format10

import (
	"encoding/binary"
	"math/bits"

	"github.com/warrenmq/warren/broker/wire"
)

// basic holds the encoded properties of a 0-9-1 message, as returned by wire.PropertyValues.
type basic struct {
	present wire.PropertyFlags
	values  [16][]byte
}

func (p *basic) parse(properties []byte) {
	for flag, value := range wire.PropertyValues(properties) {
		p.set(flag, value)
	}
}

// get returns the encoded value of a property, or nil if the property is absent.
func (p *basic) get(flag wire.PropertyFlags) []byte {
	return p.values[bits.TrailingZeros16(uint16(flag))&15]
}

func (p *basic) set(flag wire.PropertyFlags, value []byte) {
	if value == nil {
		value = []byte{}
	}
	p.present, p.values[bits.TrailingZeros16(uint16(flag))&15] = p.present|flag, value
}

// encode returns the properties in the 0-9-1 wire format. No string may be longer than maxShortString.
func (p *basic) encode() []byte {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, p.maxSize()), uint16(p.present))
	for flag := wire.HasContentType; flag >= wire.HasClusterID; flag >>= 1 {
		switch {
		case p.present&flag == 0:
		case flag&(wire.HasHeaders|wire.HasDeliveryMode|wire.HasPriority|wire.HasTimestamp) != 0:
			b = append(b, p.get(flag)...)
		default:
			b = appendShortString(b, p.get(flag))
		}
	}
	return b
}

// maxSize returns an upper bound of the encoded size.
func (p *basic) maxSize() int {
	size := 2 + len(p.values)
	for _, v := range p.values {
		size += len(v)
	}
	return size
}

func appendShortString[T ~string | ~[]byte](b []byte, s T) []byte {
	return append(append(b, byte(len(s))), s...)
}

// appendLongString appends a field value of the kind 'S' or 'x'.
func appendLongString[T ~string | ~[]byte](b []byte, kind byte, s T) []byte {
	return append(binary.BigEndian.AppendUint32(append(b, kind), uint32(len(s))), s...)
}

func appendLong(b []byte, n int64) []byte {
	return binary.BigEndian.AppendUint64(append(b, 'l'), uint64(n))
}

// closeLength fills in the 4-byte length prefix that precedes b[start:].
func closeLength(b []byte, start int) []byte {
	binary.BigEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	return b
}
