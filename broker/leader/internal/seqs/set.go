package seqs

import (
	"cmp"
	"iter"
	"math/bits"
	"slices"
)

const (
	blockBits = 16
	// maxListed is the number of entries at which a block's list uses as much memory as a bitmap.
	maxListed = 4096
	// blockBytes is the approximate fixed memory overhead of a block.
	blockBytes = 64
	// maxKeptList is the largest capacity of a list that an empty set keeps for reuse.
	maxKeptList = 256
)

// Set is an ordered set of numbers. It is compact when the numbers are close together. A number costs between one bit and two bytes, and
// numbers in a full block cost nothing. The zero value is an empty set.
type Set struct {
	blocks []block // nonempty blocks, in ascending order
	count  int
	bytes  int // the memory use of the blocks
}

// block holds the numbers that differ only in their lowest 16 bits.
type block struct {
	high  uint64 // the shared upper bits
	count int
	skip  int                          // number of leading bitmap words known to be zero, or of leading list entries that were removed
	list  []uint16                     // ascending; used for up to maxListed numbers
	bits  *[1 << blockBits / 64]uint64 // bitmap for more than maxListed numbers; nil if the block is full
}

// Empty reports whether the set has no numbers.
func (s *Set) Empty() bool { return len(s.blocks) == 0 }

// Len returns how many numbers the set has.
func (s *Set) Len() int { return s.count }

// First returns the lowest number. The set must not be empty.
func (s *Set) First() uint64 {
	b := &s.blocks[0]
	return b.high<<blockBits | uint64(b.first())
}

// All yields the numbers in ascending order.
func (s *Set) All() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, b := range s.blocks {
			listed, n := b.bits == nil && !b.full(), 1<<blockBits
			if listed {
				n = b.count
			}
			for low := range n {
				if listed {
					low = int(b.list[b.skip+low])
				}
				if (b.bits == nil || b.bits[low/64]>>(low%64)&1 != 0) && !yield(b.high<<blockBits|uint64(low)) {
					return
				}
			}
		}
	}
}

// Add inserts a number. It returns false if the number was already present.
func (s *Set) Add(number uint64) bool {
	high, at := number>>blockBits, len(s.blocks)-1
	if at < 0 && cap(s.blocks) > 0 { // reuse what removeFrom has kept
		s.blocks, at = s.blocks[:1], 0
		s.blocks[0].high = high
		s.bytes += blockBytes + s.blocks[0].bytes()
	} else if at < 0 || s.blocks[at].high != high { // search only if the number is not in the last block, where most numbers belong
		var ok bool
		if at, ok = s.find(high); !ok {
			s.blocks = slices.Insert(s.blocks, at, block{high: high})
			s.bytes += blockBytes
		}
	}
	b := &s.blocks[at]
	before := b.count
	s.bytes -= b.bytes()
	b.add(uint16(number))
	s.bytes += b.bytes()
	s.count += b.count - before
	return b.count > before
}

func (s *Set) find(high uint64) (at int, ok bool) {
	return slices.BinarySearchFunc(s.blocks, high, func(b block, high uint64) int { return cmp.Compare(b.high, high) })
}

// Take removes the lowest number. The set must not be empty.
func (s *Set) Take() { s.removeFrom(0, s.blocks[0].first()) }

// Remove removes a number. It returns false if the number was not there.
func (s *Set) Remove(number uint64) bool {
	if !s.Empty() && s.blocks[0].high == number>>blockBits {
		return s.removeFrom(0, uint16(number))
	}
	at, ok := s.find(number >> blockBits)
	return ok && s.removeFrom(at, uint16(number))
}

func (s *Set) removeFrom(at int, low uint16) bool {
	b := &s.blocks[at]
	s.bytes -= b.bytes()
	removed := b.remove(low)
	if removed {
		s.count--
	}
	if b.count > 0 {
		s.bytes += b.bytes()
		return removed
	}
	s.bytes -= blockBytes
	if len(s.blocks) == 1 && cap(b.list) <= maxKeptList { // a set that is often emptied should not allocate each time
		*b, s.blocks = block{list: b.list[:0]}, s.blocks[:0]
	} else {
		s.blocks = slices.Delete(s.blocks, at, at+1)
	}
	return removed
}

// bytes returns the size of the list or the bitmap.
func (b *block) bytes() int {
	if b.bits != nil {
		return 8 * len(b.bits)
	}
	return 2 * cap(b.list)
}

func (b *block) full() bool { return b.count == 1<<blockBits }

func (b *block) first() uint16 {
	switch {
	case b.full():
		return 0
	case b.bits == nil:
		return b.list[b.skip]
	}
	for b.bits[b.skip] == 0 { // terminates, because a block is never empty
		b.skip++
	}
	return uint16(64*b.skip + bits.TrailingZeros64(b.bits[b.skip]))
}

func (b *block) add(low uint16) {
	if b.full() {
		return
	}
	if b.bits == nil {
		if len(b.list) == cap(b.list) && 4*b.skip >= b.count {
			b.list, b.skip = slices.Delete(b.list, 0, b.skip), 0
		}
		at, ok := b.count, false
		if b.count > 0 && low <= b.list[len(b.list)-1] {
			at, ok = slices.BinarySearch(b.list[b.skip:], low)
		}
		switch {
		case ok:
			return
		case b.count < maxListed:
			b.list = slices.Insert(b.list, b.skip+at, low)
			b.count++
			return
		}
		b.bits = new([1 << blockBits / 64]uint64)
		for _, low := range b.list[b.skip:] {
			b.bits[low/64] |= 1 << (low % 64)
		}
		b.list, b.skip = nil, 0
	}
	if word := &b.bits[low/64]; *word>>(low%64)&1 == 0 {
		*word |= 1 << (low % 64)
		b.skip = min(b.skip, int(low/64))
		b.count++
	}
	if b.full() {
		b.bits = nil
	}
}

func (b *block) remove(low uint16) bool {
	if b.full() {
		b.bits = new([1 << blockBits / 64]uint64)
		for i := range b.bits {
			b.bits[i] = ^uint64(0)
		}
	}
	if b.bits != nil {
		word, bit := &b.bits[low/64], uint64(1)<<(low%64)
		if *word&bit == 0 {
			return false
		}
		*word &^= bit
	} else if b.list[b.skip] == low {
		b.skip++
	} else if at, ok := slices.BinarySearch(b.list[b.skip:], low); ok {
		b.list = slices.Delete(b.list, b.skip+at, b.skip+at+1)
	} else {
		return false
	}
	b.count--
	return true
}

// Bytes returns the approximate memory use of the set.
func (s *Set) Bytes() int { return s.bytes }
