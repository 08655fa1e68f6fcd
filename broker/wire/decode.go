package wire

import (
	"encoding/binary"
	"errors"
	"unicode/utf8"
)

var (
	errShort    = errors.New("unexpected end of data")
	errTrailing = errors.New("unexpected trailing bytes")
	//lint:ignore ST1005 it is the text that RabbitMQ sends
	errUTF8 = errors.New("Malformed UTF-8 in shortstr") // RabbitMQ's text

	errOtherMethod = errors.New("the payload belongs to a different method")
)

// decoder reads the fields of a method payload. It stores the first error in err, and all later reads return zero values.
type decoder struct {
	b        []byte
	interner *Interner // nil: strings are copied
	err      error
}

// take returns the next n bytes, or nil if fewer remain.
func (d *decoder) take(n int) []byte {
	if d.err != nil || n > len(d.b) {
		d.fail(errShort)
		return nil
	}
	b := d.b[:n]
	d.b = d.b[n:]
	return b
}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
}

func (d *decoder) octet() uint8 {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *decoder) short() uint16 {
	if b := d.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (d *decoder) long() uint32 {
	if b := d.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (d *decoder) longlong() uint64 {
	if b := d.take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// shortstr reads a short string, which must be valid UTF-8, as in RabbitMQ.
func (d *decoder) shortstr() string {
	b := d.take(int(d.octet()))
	if !utf8.Valid(b) {
		d.fail(errUTF8)
		return ""
	}
	return d.interner.String(b)
}

// messageKey reads a message's routing key without UTF-8 validation. RabbitMQ validates every short string except this key.
func (d *decoder) messageKey() string { return d.interner.String(d.take(int(d.octet()))) }

func (d *decoder) longOctets() []byte {
	n := d.long()
	if uint64(n) > uint64(len(d.b)) { // compare as uint64, because n may overflow a 32-bit int
		d.fail(errShort)
		return nil
	}
	return d.take(int(n))
}

func (d *decoder) longstr() string { return string(d.longOctets()) }

// bytes reads a long string and returns a copy of it. The result is never nil.
func (d *decoder) bytes() []byte { return append([]byte{}, d.longOctets()...) }

// table reads a field table. It returns nil for an empty table.
func (d *decoder) table() Table {
	b := d.longOctets()
	if len(b) == 0 || d.err != nil {
		return nil
	}
	t, err := parseEntries(b)
	if err != nil {
		d.fail(err)
	}
	return t
}

// internSlots is the number of strings that an Interner can hold. Each string is at most 255 bytes.
const internSlots = 256

// Interner caches recent strings, so that a repeated exchange name or routing key needs no allocation. It is not safe
// for concurrent use. The zero value is ready to use, and a nil Interner copies every string.
type Interner struct {
	slots []string
}

// String converts b to a string. The result does not alias b.
func (in *Interner) String(b []byte) string {
	if len(b) == 0 {
		return ""
	}
	if in == nil || len(b) > shortStringMax {
		return string(b)
	}
	if in.slots == nil {
		in.slots = make([]string, internSlots)
	}
	slot := &in.slots[internHash(b)%internSlots]
	if *slot != string(b) { // the compiler does not allocate for string(b) in a comparison
		*slot = string(b)
	}
	return *slot
}

// internHash is fast but not collision resistant. That is enough, because a collision only causes a cache miss.
func internHash(b []byte) uint64 {
	const mul = 0x9E3779B97F4A7C15
	h := uint64(len(b)) * mul
	for ; len(b) >= 8; b = b[8:] {
		h = (h ^ binary.LittleEndian.Uint64(b)) * mul
		h ^= h >> 32
	}
	for _, c := range b {
		h = (h ^ uint64(c)) * mul
	}
	return h ^ h>>32
}
