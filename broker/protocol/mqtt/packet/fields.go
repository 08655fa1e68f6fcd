package packet

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"unicode/utf8"
)

// decoder reads the fields of one packet. After the first error, every field reads as zero.
type decoder struct {
	of  Type
	b   []byte
	err error
}

func (d *decoder) fail(r Reason, format string, args ...any) {
	if d.err == nil {
		d.err = Errorf(r, "invalid "+d.of.String()+": "+format, args...)
	}
	d.b = nil
}

func (d *decoder) take(n int) []byte {
	if n > len(d.b) {
		d.fail(MalformedPacket, "a field is longer than the %d bytes that remain", len(d.b))
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

// integer reads a big-endian integer of n bytes.
func (d *decoder) integer(n int) (v uint32) {
	for _, b := range d.take(n) {
		v = v<<8 | uint32(b)
	}
	return v
}

func (d *decoder) uint8() uint8   { return uint8(d.integer(1)) }
func (d *decoder) uint16() uint16 { return uint16(d.integer(2)) }

func (d *decoder) varint() (v uint32) {
	for i := range 4 {
		digit := d.uint8()
		v |= uint32(digit&0x7F) << (7 * i)
		if digit == 0 && i > 0 {
			break
		}
		if digit < 0x80 {
			return v
		}
	}
	d.fail(MalformedPacket, "a variable byte integer is longer than 4 bytes or than its value needs")
	return 0
}

func (d *decoder) binary() []byte { return d.take(int(d.uint16())) }

// text reads a UTF-8 string. The name identifies the field in error messages.
func (d *decoder) text(name string) []byte {
	v := d.binary()
	if !ValidText(v) {
		d.fail(MalformedPacket, "the %s is not valid UTF-8, or contains NUL", name)
		return nil
	}
	return v
}

// topic reads a topic name, which may be empty.
func (d *decoder) topic(name string) []byte {
	v := d.text(name)
	if hasWildcard(v) {
		d.fail(TopicNameInvalid, "the %s%s contains a wildcard", name, d.quote(v))
	}
	return v
}

// quote formats a field for an error message, with a leading space. It returns "" for CONNECT, where a wrong length can make a password
// look like any other field.
func (d *decoder) quote(v []byte) string {
	if d.of == CONNECT || d.of == will {
		return ""
	}
	return fmt.Sprintf(" %.64q", v)
}

func hasWildcard(topic []byte) bool {
	return bytes.IndexByte(topic, '+') >= 0 || bytes.IndexByte(topic, '#') >= 0
}

func (d *decoder) packetID() uint16 {
	id := d.uint16()
	if id == 0 {
		d.fail(ProtocolError, "the packet identifier is 0")
	}
	return id
}

func (d *decoder) reason() Reason {
	r := Reason(d.uint8())
	if !r.allowedIn(d.of) {
		d.fail(ProtocolError, "reason code %v is not allowed", r)
	}
	return r
}

// finish returns the first error, and rejects trailing bytes.
func (d *decoder) finish() error {
	if len(d.b) > 0 {
		d.fail(MalformedPacket, "%d bytes follow the last field", len(d.b))
	}
	return d.err
}

// ValidText reports whether b may be sent as a string: at most 65,535 bytes of UTF-8 without NUL.
func ValidText(b []byte) bool {
	return len(b) <= 0xFFFF && utf8.Valid(b) && bytes.IndexByte(b, 0) < 0
}

func appendVarint(dst []byte, v uint32) []byte { return binary.AppendUvarint(dst, uint64(v)) }

func varintSize(v int) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}

func appendUint16(dst []byte, v uint16) []byte { return binary.BigEndian.AppendUint16(dst, v) }

// appendField appends v with a length prefix.
func appendField[T string | []byte](dst []byte, v T) []byte {
	return append(appendUint16(dst, uint16(len(v))), v...)
}

func bit(set bool, mask uint8) uint8 {
	if set {
		return mask
	}
	return 0
}
