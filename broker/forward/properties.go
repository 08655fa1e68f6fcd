package forward

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/wire"
)

// PrependTable adds a table to the front of an array header. If the existing header is not an array, it is replaced.
func PrependTable(p *wire.PropertyPieces, key string, table []wire.Entry) error {
	first, err := wire.JoinTable([]byte{'F'}, table)
	if err != nil {
		return err
	}
	values := [][]byte{first}
	if i := slices.IndexFunc(p.Headers, func(e wire.Entry) bool { return e.Key == key }); i >= 0 {
		if older, err := wire.SplitArray(p.Headers[i].Value); err == nil {
			values = append(values, older...)
		}
	}
	p.SetHeader(key, wire.JoinArray(nil, values))
	return nil
}

// SetProperty returns a copy of the encoded properties with one property replaced. The input must be valid. The value uses the wire
// encoding, so a string starts with its length. A nil value removes the property.
func SetProperty(raw []byte, flag wire.PropertyFlags, value []byte) []byte {
	flags := wire.PropertyFlags(binary.BigEndian.Uint16(raw))
	start, end := 2, 2
	for f, v := range wire.PropertyValues(raw) {
		if f < flag {
			break
		}
		end += len(v)
		if f&(wire.HasHeaders|wire.HasDeliveryMode|wire.HasPriority|wire.HasTimestamp) == 0 {
			end++ // a string's length byte
		}
		if f > flag {
			start = end
		}
	}
	flags |= flag
	if value == nil {
		flags &^= flag
	}
	return slices.Concat(binary.BigEndian.AppendUint16(nil, uint16(flags)), raw[2:start], value, raw[end:])
}
