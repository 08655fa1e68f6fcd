// Package varint decodes binary formats that consist of varints, length-prefixed byte strings and little-endian integers.
//
// Failure is sticky: after the first invalid or truncated value, the remaining input is dropped and every read returns zero. A decoder
// therefore reads all of its fields and checks for failure once, at the end, and returns its own error. Element counts are checked against
// the remaining input, so corrupt data cannot cause a large allocation.
//
// The package is pure and takes no locks. The methods of Reader do not allocate.
package varint

import (
	"encoding/binary"
	"math"
)

// Reader decodes values from the front of a byte slice. A copy of a Reader continues independently from the same position.
type Reader struct {
	rest    []byte
	missing uint64
	failed  bool
	strict  bool
}

// NewReader returns a Reader that accepts the same varints as binary.Uvarint.
func NewReader(b []byte) Reader { return Reader{rest: b} }

// NewStrictReader returns a Reader that also rejects varints that are not minimal, so that each value has exactly one encoding.
func NewStrictReader(b []byte) Reader { return Reader{rest: b, strict: true} }

// Rest returns the unread input without consuming it. It is nil after a failure.
func (r *Reader) Rest() []byte { return r.rest }

// Len returns the number of unread bytes.
func (r *Reader) Len() int { return len(r.rest) }

// Failed reports whether a read has failed or Fail was called.
func (r *Reader) Failed() bool { return r.failed }

// Done reports whether all input was read without a failure.
func (r *Reader) Done() bool { return !r.failed && len(r.rest) == 0 }

// Fail marks the input as invalid.
func (r *Reader) Fail() { r.rest, r.failed = nil, true }

// FailShort marks the input as truncated by at least n bytes.
func (r *Reader) FailShort(n uint64) {
	if !r.failed {
		r.missing = n
	}
	r.Fail()
}

// Missing returns a lower bound for the number of missing bytes if the first failure was in FailShort, or was the end of the input in
// Take, Byte or a varint. Otherwise it returns 0.
func (r *Reader) Missing() uint64 { return r.missing }

// Take reads n bytes. The result aliases the input and has no spare capacity.
func (r *Reader) Take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.FailShort(n - uint64(len(r.rest)))
		return nil
	}
	v := r.rest[:n:n]
	r.rest = r.rest[n:]
	return v
}

// Bytes reads a uvarint length and that many bytes, like Take.
func (r *Reader) Bytes() []byte { return r.Take(r.Uvarint()) }

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if len(r.rest) < 1 {
		r.FailShort(1)
		return 0
	}
	v := r.rest[0]
	r.rest = r.rest[1:]
	return v
}

// Bool reads one byte, which must be 0 or 1.
func (r *Reader) Bool() bool {
	v := r.Byte()
	if v > 1 {
		r.Fail()
	}
	return v == 1
}

// Uint16 reads a little-endian integer of 2 bytes.
func (r *Reader) Uint16() uint16 {
	if len(r.rest) < 2 {
		r.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint16(r.rest)
	r.rest = r.rest[2:]
	return v
}

// Uint32 reads a little-endian integer of 4 bytes.
func (r *Reader) Uint32() uint32 {
	if len(r.rest) < 4 {
		r.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint32(r.rest)
	r.rest = r.rest[4:]
	return v
}

// Uint64 reads a little-endian integer of 8 bytes.
func (r *Reader) Uint64() uint64 {
	if len(r.rest) < 8 {
		r.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint64(r.rest)
	r.rest = r.rest[8:]
	return v
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n == 0 {
		r.FailShort(1)
		return 0
	}
	if n < 0 || (n > 1 && r.strict && r.rest[n-1] == 0) {
		r.Fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// Uvarint32 reads an unsigned varint that must fit in 32 bits.
func (r *Reader) Uvarint32() uint32 {
	v := r.Uvarint()
	if v > math.MaxUint32 {
		r.Fail()
		return 0
	}
	return uint32(v)
}

// Varint reads a zigzag-encoded signed varint.
func (r *Reader) Varint() int64 {
	u := r.Uvarint()
	return int64(u>>1) ^ -int64(u&1)
}

// Count reads a uvarint element count. It fails unless the input after the count can hold that many elements of at least size bytes each.
// The size must be positive.
func (r *Reader) Count(size int) int {
	n := r.Uvarint()
	if n > uint64(len(r.rest)/size) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Count32 is like Count for a count that is a little-endian integer of 4 bytes.
func (r *Reader) Count32(size int) int {
	n := r.Uint32()
	if uint64(n)*uint64(size) > uint64(len(r.rest)) {
		r.Fail()
		return 0
	}
	return int(n)
}
