package wire

import "encoding/binary"

const shortStringMax = 255

func bit(v bool) byte {
	if v {
		return 1
	}
	return 0
}

func appendOctet(dst []byte, v uint8) []byte     { return append(dst, v) }
func appendShort(dst []byte, v uint16) []byte    { return binary.BigEndian.AppendUint16(dst, v) }
func appendLong(dst []byte, v uint32) []byte     { return binary.BigEndian.AppendUint32(dst, v) }
func appendLonglong(dst []byte, v uint64) []byte { return binary.BigEndian.AppendUint64(dst, v) }

// appendShortstr appends s as a short string. It shortens a string over 255 bytes, such as the routing key of a long MQTT topic.
func appendShortstr(dst []byte, s string) []byte {
	if len(s) > shortStringMax {
		s = Shorten(s)
	}
	dst = append(dst, byte(len(s)))
	return append(dst, s...)
}

func appendLongstr(dst []byte, s string) []byte {
	dst = appendLong(dst, uint32(len(s)))
	return append(dst, s...)
}

func appendBytes(dst []byte, b []byte) []byte {
	dst = appendLong(dst, uint32(len(b)))
	return append(dst, b...)
}

// appendTable appends t, or an empty table if t cannot be encoded; see AppendMethodFrame.
func appendTable(dst []byte, t Table) []byte {
	out, err := AppendTable(dst, t)
	if err != nil {
		return appendLong(dst, 0)
	}
	return out
}
