package fieldtypes

import (
	"encoding/binary"
	"math"
)

// hash is the running state of erlang:phash2, a hash function that is stable across Erlang releases. phash2 feeds the parts of a term into
// Bob Jenkins's lookup2, from left to right. Each Erlang type uses a different multiple of the golden ratio constant.
type hash uint32

const golden = 0x9e3779b9

func mix(a, b, c uint32) (uint32, uint32, uint32) {
	for _, shift := range [...][3]int{{13, 8, 13}, {12, 16, 5}, {3, 10, 15}} {
		a = (a - b - c) ^ c>>shift[0]
		b = (b - c - a) ^ a<<shift[1]
		c = (c - a - b) ^ b>>shift[2]
	}
	return a, b, c
}

func (h hash) words(multiple, x, y uint32) hash {
	_, _, c := mix(multiple*golden+x, multiple*golden+y, uint32(h))
	return hash(c)
}

func (h hash) tuple(size uint32) hash { return h.words(9, size, 0) }

// endList hashes the end of a list of tuples.
func (h hash) endList() hash { return h.words(2, 2, 0) }

func (h hash) atom(name string) hash {
	var sum uint32 // the PJW hash
	for _, c := range []byte(name) {
		sum = sum<<4 + uint32(c)
		high := sum & 0xf0000000
		sum ^= high ^ high>>24
	}
	return h.words(3, sum, 0)
}

func (h hash) integer(n int64) hash {
	const small = 1 << 27
	switch {
	case n >= small:
		return h.words(11, uint32(n), uint32(n>>32))
	case n < -small:
		return h.words(10, uint32(-n), uint32(-n>>32))
	case n < 0:
		h = h.words(1, uint32(-n), 0)
	}
	return h.words(1, uint32(n), 0)
}

func (h hash) float(f float64) hash {
	bits := math.Float64bits(f)
	if f == 0 { // positive or negative zero
		bits = 0
	}
	return h.words(12, uint32(bits>>32), uint32(bits))
}

func (h hash) binary(s string) hash {
	a, b, c := uint32(golden), uint32(golden), uint32(h)+13*golden%(1<<32)
	if s == "" {
		return hash(c)
	}
	word := binary.LittleEndian.Uint32
	for rest := s; ; rest = rest[12:] {
		var block [12]byte
		if copy(block[:], rest) < len(block) {
			_, _, c = mix(a+word(block[:]), b+word(block[4:]), c+word(block[8:])<<8+uint32(len(s)))
			return hash(c)
		}
		a, b, c = mix(a+word(block[:]), b+word(block[4:]), c+word(block[8:]))
	}
}
