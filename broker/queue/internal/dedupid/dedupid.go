// Package dedupid reads the deduplication ID from a message's stored properties. The result becomes part of the replicated state, so it must
// be the same in every version. This code therefore avoids the AMQP codec, whose behavior may change. From level 4, it reads numbers
// with package typed.
package dedupid

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/varint"
)

const (
	// Header holds a message's deduplication ID, unless the settings name another header.
	Header = "x-deduplication-header"
	// TTLHeader replaces the TTL of the settings for one message.
	TTLHeader = "x-cache-ttl"
	// MaxTTL is 30 days, in milliseconds.
	MaxTTL = 30 * 24 * 60 * 60 * 1000
)

type reader struct{ varint.Reader }

func newReader(b []byte) reader { return reader{varint.NewStrictReader(b)} }

// Digest is the first half of the SHA-256 hash of a deduplication ID.
type Digest [16]byte

// ID holds the parts of a message that deduplication uses.
type ID struct {
	Digest Digest
	TTL    uint32 // milliseconds; 0: use the window's TTL
	Found  bool

	// Former is the digest that the same value had below level 4, or zero if that digest is no different. A window may still hold it.
	Former Digest
}

// setID takes the ID from f, unless f is not a valid ID. From level 4, a whole number is the same ID as its decimal text.
func (id *ID) setID(f headerField, at uint64) {
	id.Digest, id.Found = f.digest()
	if at < level.Fourth {
		return
	}
	var buffer [20]byte
	if text, ok := f.typed().AppendID(buffer[:0]); ok {
		id.Former = id.Digest
		id.Digest, _ = headerField{'S', text}.digest()
	}
}

// Read reads the deduplication ID from the given header. It falls back to the message_id property.
func Read(properties []byte, header string, at uint64) (id ID) {
	header = cmp.Or(header, Header)
	headers, property := splitProperties(properties)
	for r := newReader(headers); r.Len() > 0; {
		switch name, f := r.shortString(), r.headerField(); {
		case r.Failed():
		case !id.Found && string(name) == header:
			id.setID(f, at)
		case id.TTL == 0 && string(name) == TTLHeader:
			id.TTL = f.ttl(at)
		}
	}
	if !id.Found {
		id.Digest, id.Found = headerField{'S', property}.digest()
	}
	return id
}

// splitProperties extracts two parts of encoded AMQP properties: the header table's entries, and the message_id.
func splitProperties(properties []byte) (headers, property []byte) {
	// Types of the properties up to message_id, in wire order: s = short string, t = table, o = octet.
	const layout = "sstoossss"
	r := newReader(properties)
	flags := r.bigEndian(2)
	for i := range len(layout) {
		switch {
		case flags&(1<<(15-i)) == 0:
		case layout[i] == 't':
			headers = r.Take(r.bigEndian(4))
		case layout[i] == 'o':
			r.Byte()
		case i == len(layout)-1:
			property = r.shortString()
		default:
			r.shortString()
		}
	}
	return headers, property
}

func (r *reader) shortString() []byte { return r.Take(uint64(r.Byte())) }

func (r *reader) bigEndian(size uint64) (n uint64) {
	for _, b := range r.Take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// headerField is an AMQP field value without its length prefix.
type headerField struct {
	kind  byte
	value []byte
}

func (r *reader) headerField() headerField {
	kind, size := r.Byte(), uint64(0)
	switch kind {
	case 'V':
	case 't', 'b', 'B':
		size = 1
	case 's', 'u':
		size = 2
	case 'I', 'i', 'f':
		size = 4
	case 'D':
		size = 5
	case 'l', 'L', 'd', 'T':
		size = 8
	case 'S', 'x', 'A', 'F':
		size = r.bigEndian(4)
	default:
		r.Fail()
	}
	return headerField{kind, r.Take(size)}
}

func (f headerField) typed() typed.Field { return typed.Field{Kind: f.kind, Value: f.value} }

func (f headerField) integer() (n int64, ok bool) {
	r, size := newReader(f.value), uint64(len(f.value))
	switch f.kind {
	case 'B', 'u', 'i':
		return int64(r.bigEndian(size)), true
	case 'b', 's', 'I', 'l', 'L':
		unused := 64 - 8*size
		return int64(r.bigEndian(size)<<unused) >> unused, true
	}
	return 0, false
}

// digest hashes a value and its type. Client libraries encode the same ID with different types, so all integer widths hash alike, as do
// byte arrays and strings. It returns false for a void or empty value, which is not a valid ID.
func (f headerField) digest() (d Digest, ok bool) {
	if len(f.value) == 0 {
		return d, false
	}
	var number [8]byte
	kind, value := f.kind, f.value
	if n, ok := f.integer(); ok {
		kind, value = 'l', binary.BigEndian.AppendUint64(number[:0], uint64(n))
	} else if kind == 'x' {
		kind = 'S'
	}
	sum := sha256.Sum256(value)
	sum[0] ^= kind
	return Digest(sum[:len(d)]), true
}

// ttl reads a positive number of milliseconds, and caps it at MaxTTL. It returns 0 for anything else. Below level 4, it reads
// only integers, doubles and strings of digits.
func (f headerField) ttl(at uint64) uint32 {
	if ms, err := f.typed().Milliseconds(); at >= level.Fourth && err == nil {
		return uint32(min(max(ms, 0), MaxTTL))
	}
	n, _ := f.integer()
	switch f.kind {
	case 'd': // accept a double, because JavaScript and JSON clients have no integer type
		if ms := math.Float64frombits(binary.BigEndian.Uint64(f.value)); ms > 0 {
			n = int64(min(ms, MaxTTL))
		}
	case 'S':
		for _, c := range f.value {
			if c < '0' || c > '9' {
				return 0
			}
			n = min(10*n+int64(c-'0'), MaxTTL)
		}
	}
	return uint32(min(max(n, 0), MaxTTL))
}

// The rest of this file reads deduplication IDs from AMQP 1.0 messages. Replicas on different versions must get the same results, so this
// code avoids the AMQP codec, which may change. IDs are converted to AMQP 0-9-1 values, so that duplicates are detected
// across the two protocols.

// Read10 reads the deduplication ID from the named annotation or application property. It falls back to the message-id property.
func Read10(parts *[5][]byte, header string, at uint64) (id ID) {
	header = cmp.Or(header, Header)
	for i, entries := range [...]reader{elements10(parts[0]), elements10(parts[2])} {
		for entries.Len() > 0 {
			switch name, v := entries.value10(), entries.value10(); {
			case entries.Failed():
			case !id.Found && string(name.data) == header && (i > 0 || strings.HasPrefix(header, "x-")):
				id.setID(v.fieldAt(at), at)
			case id.TTL == 0 && string(name.data) == TTLHeader:
				id.TTL = v.fieldAt(at).ttl(at)
			}
		}
	}
	if properties := elements10(parts[1]); !id.Found && properties.Len() > 0 {
		f := properties.value10().field()
		if n, ok := f.integer(); ok {
			f = headerField{'S', strconv.AppendUint(nil, uint64(n), 10)}
		}
		id.Digest, id.Found = f.digest()
	}
	return id
}

// value10 is an AMQP 1.0 value without its descriptors and its size.
type value10 struct {
	code byte
	data []byte
}

func (r *reader) value10() (v value10) {
	for pending := 1; pending > 0 && !r.Failed(); pending-- {
		var size uint64
		v.code = r.Byte()
		switch v.code >> 4 {
		case 0: // a described type, which consists of two more values: the descriptor and the value itself
			pending += 2
		case 4:
		case 5, 6, 7, 8, 9:
			size = 1 << (v.code>>4 - 5)
		case 0xa, 0xc, 0xe:
			size = r.bigEndian(1)
		case 0xb, 0xd, 0xf:
			size = r.bigEndian(4)
		default:
			r.Fail()
		}
		v.data = r.Take(size)
	}
	return v
}

// elements10 returns a reader of the elements of an encoded list or map.
func elements10(encoded []byte) reader {
	outer := newReader(encoded)
	v := outer.value10()
	r := newReader(v.data)
	switch v.code {
	case 0xc0, 0xc1:
		r.Take(1)
	case 0xd0, 0xd1:
		r.Take(4)
	default:
		return reader{}
	}
	return r
}

// fieldAt is like field. From level 4, it also converts a decimal, and keeps a ulong of 2^63 or more apart from the negative numbers.
func (v value10) fieldAt(at uint64) headerField {
	switch {
	case at < level.Fourth:
	case v.code == 0x74 || v.code == 0x84 || v.code == 0x94:
		return headerField{typed.IEEEDecimal, v.data}
	case v.code == 0x80 && len(v.data) == 8 && v.data[0] >= 0x80:
		return headerField{'S', strconv.AppendUint(nil, binary.BigEndian.Uint64(v.data), 10)}
	}
	return v.field()
}

// field converts a scalar value to its AMQP 0-9-1 equivalent. Other values yield an empty field, which is not a valid ID.
func (v value10) field() headerField {
	switch v.code {
	case 0x41:
		return headerField{'t', []byte{1}}
	case 0x42:
		return headerField{'t', []byte{0}}
	case 0x56:
		return headerField{'t', v.data}
	case 0x43, 0x44: // uint0, ulong0
		return headerField{'B', []byte{0}}
	case 0x50, 0x52, 0x53, 0x60, 0x70: // unsigned integers; 'i' serves for all widths, because headerField.integer uses the data's length
		return headerField{'i', v.data}
	case 0x51, 0x54, 0x55, 0x61, 0x71, 0x80, 0x81:
		return headerField{'l', v.data}
	case 0x72:
		return headerField{'f', v.data}
	case 0x82:
		if len(v.data) == 8 {
			return headerField{'d', v.data}
		}
	case 0x83: // timestamp; keep the milliseconds, so that IDs within one second stay distinct
		return headerField{'m', v.data}
	case 0xa0, 0xa1, 0xa3, 0xb0, 0xb1, 0xb3:
		return headerField{'S', v.data}
	case 0x73:
		if len(v.data) == 4 {
			return headerField{'S', []byte(string(rune(binary.BigEndian.Uint32(v.data))))}
		}
	case 0x98:
		if h := hex.EncodeToString(v.data); len(h) == 32 {
			return headerField{'S', []byte("urn:uuid:" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:])}
		}
	}
	return headerField{}
}
