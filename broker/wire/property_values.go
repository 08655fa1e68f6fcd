package wire

import (
	"encoding/binary"
	"iter"
)

// PropertyValues yields the encoded value of each property present in raw. Each value is a subslice of raw. Strings have no length prefix.
// The header table keeps its prefix, so it can be passed to Entries. Unlike ViewProperties, PropertyValues does not validate the headers.
// It stops at a truncated property.
func PropertyValues(raw []byte) iter.Seq2[PropertyFlags, []byte] {
	return func(yield func(PropertyFlags, []byte) bool) {
		if len(raw) < 2 {
			return
		}
		present := PropertyFlags(binary.BigEndian.Uint16(raw))
		d := decoder{b: raw[2:]}
		for flag := HasContentType; flag >= HasClusterID; flag >>= 1 {
			if present&flag == 0 {
				continue
			}
			value := d.b
			switch flag {
			case HasHeaders:
				d.longOctets()
				value = value[:len(value)-len(d.b)]
			case HasDeliveryMode, HasPriority:
				value = d.take(1)
			case HasTimestamp:
				value = d.take(8)
			default:
				value = d.take(int(d.octet()))
			}
			if d.err != nil || !yield(flag, value) {
				return
			}
		}
	}
}
