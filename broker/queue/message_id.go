package queue

import (
	"crypto/sha256"
	"encoding/binary"
	"math"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/typed"
)

// This file extracts the deduplication ID from a message's stored properties. The result becomes part of the replicated state, so it must
// be the same in every version. This code therefore avoids the AMQP codec, whose behavior may change. From level 4, it reads numbers
// with package typed.

const (
	// DeduplicationHeader holds a message's deduplication ID, unless Deduplication.Header names another header.
	DeduplicationHeader = "x-deduplication-header"
	// ttlHeader replaces Deduplication.TTL for one message.
	ttlHeader = "x-cache-ttl"
)

// digest is the first half of the SHA-256 hash of a deduplication ID.
type digest [16]byte

// messageID holds the parts of a message that deduplication uses.
type messageID struct {
	digest digest
	ttl    uint32 // milliseconds; 0: use the window's TTL
	found  bool

	// former is the digest that the same value had below level 4, or zero if that digest is no different. A window may still hold it.
	former digest
}

// setID takes the ID from f, unless f is not a valid ID. From level 4, a whole number is the same ID as its decimal text.
func (id *messageID) setID(f headerField, at uint64) {
	id.digest, id.found = f.digest()
	if at < level.Fourth {
		return
	}
	var buffer [20]byte
	if text, ok := f.typed().AppendID(buffer[:0]); ok {
		id.former = id.digest
		id.digest, _ = headerField{'S', text}.digest()
	}
}

// in reports whether w holds the ID at the given time.
func (id *messageID) in(w *window, now int64) bool {
	return w.contains(id.digest, now) || (id.former != digest{} && w.contains(id.former, now))
}

// readMessageID reads the deduplication ID from the given header. It falls back to the message_id property.
func readMessageID(properties []byte, header string, at uint64) (id messageID) {
	if header == "" {
		header = DeduplicationHeader
	}
	headers, property := splitProperties(properties)
	for r := newReader(headers); r.Len() > 0; {
		switch name, f := r.shortString(), r.headerField(); {
		case r.Failed():
		case !id.found && string(name) == header:
			id.setID(f, at)
		case id.ttl == 0 && string(name) == ttlHeader:
			id.ttl = f.ttl(at)
		}
	}
	if !id.found {
		id.digest, id.found = headerField{'S', property}.digest()
	}
	return id
}

// splitProperties extracts two parts of encoded AMQP properties: the header table's entries, and the message_id.
func splitProperties(properties []byte) (headers, messageID []byte) {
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
			messageID = r.shortString()
		default:
			r.shortString()
		}
	}
	return headers, messageID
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
func (f headerField) digest() (d digest, ok bool) {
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
	return digest(sum[:len(d)]), true
}

// ttl reads a positive number of milliseconds, and caps it at MaxDeduplicationTTL. It returns 0 for anything else. Below level 4, it reads
// only integers, doubles and strings of digits.
func (f headerField) ttl(at uint64) uint32 {
	if ms, err := f.typed().Milliseconds(); at >= level.Fourth && err == nil {
		return uint32(min(max(ms, 0), MaxDeduplicationTTL))
	}
	n, _ := f.integer()
	switch f.kind {
	case 'd': // accept a double, because JavaScript and JSON clients have no integer type
		if ms := math.Float64frombits(binary.BigEndian.Uint64(f.value)); ms > 0 {
			n = int64(min(ms, MaxDeduplicationTTL))
		}
	case 'S':
		for _, c := range f.value {
			if c < '0' || c > '9' {
				return 0
			}
			n = min(10*n+int64(c-'0'), MaxDeduplicationTTL)
		}
	}
	return uint32(min(max(n, 0), MaxDeduplicationTTL))
}
