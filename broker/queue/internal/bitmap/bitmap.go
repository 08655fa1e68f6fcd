// Package bitmap has the set that marks the settled messages of a run.
package bitmap

import "math/bits"

// Bitmap is a set of small numbers; its methods take half-open intervals.
type Bitmap []uint64

// New returns an empty set for the numbers below n.
func New(n uint32) Bitmap { return make(Bitmap, (n+63)/64) }

// Has reports whether i is in the set.
func (b Bitmap) Has(i uint32) bool { return b[i/64]>>(i%64)&1 != 0 }

// mask selects the bits of word w that lie in [from, to).
func mask(w, from, to uint32) uint64 {
	m := ^uint64(0)
	if w == from/64 {
		m <<= from % 64
	}
	if w == to/64 {
		m &= 1<<(to%64) - 1
	}
	return m
}

// Set adds [from, to) to the set.
func (b Bitmap) Set(from, to uint32) {
	for w := from / 64; w < uint32(len(b)) && w*64 < to; w++ {
		b[w] |= mask(w, from, to)
	}
}

// Missing counts the clear bits in [from, to).
func (b Bitmap) Missing(from, to uint32) (n uint32) {
	for w := from / 64; w < uint32(len(b)) && w*64 < to; w++ {
		n += uint32(bits.OnesCount64(mask(w, from, to) &^ b[w]))
	}
	return n
}

// NextMissing returns the first clear bit at or after i. Such a bit must exist.
func (b Bitmap) NextMissing(i uint32) uint32 {
	w := i / 64
	free := ^b[w] & (^uint64(0) << (i % 64))
	for free == 0 {
		w++
		free = ^b[w]
	}
	return w*64 + uint32(bits.TrailingZeros64(free))
}

// Next returns the first set bit in [i, end). It returns end if no bit is set.
func (b Bitmap) Next(i, end uint32) uint32 {
	for w := i / 64; w < uint32(len(b)) && w*64 < end; w++ {
		if in := b[w] & mask(w, i, end); in != 0 {
			return w*64 + uint32(bits.TrailingZeros64(in))
		}
	}
	return end
}

// PreviousMissing returns the last clear bit at or before i. Such a bit must exist.
func (b Bitmap) PreviousMissing(i uint32) uint32 {
	w := i / 64
	free := ^b[w] & (^uint64(0) >> (63 - i%64))
	for free == 0 {
		w--
		free = ^b[w]
	}
	return w*64 + 63 - uint32(bits.LeadingZeros64(free))
}
