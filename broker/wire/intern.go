package wire

import "encoding/binary"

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
