package seqs

import "slices"

// maxSparse is the most numbers that a Sparse keeps in a plain list.
const maxSparse = 64

// Sparse is a Set for a few numbers that may lie far apart, where a Set would need a block for each. It becomes a Set when it grows. The
// zero value is empty.
type Sparse struct {
	few  []uint64 // ascending
	many *Set     // nil while few has the numbers, and never empty
}

// Len returns how many numbers the set has.
func (s *Sparse) Len() int {
	if s.many != nil {
		return s.many.Len()
	}
	return len(s.few)
}

// Empty reports whether the set has no numbers.
func (s *Sparse) Empty() bool { return s.many == nil && len(s.few) == 0 }

// First returns the lowest number. The set must not be empty.
func (s *Sparse) First() uint64 {
	if s.many != nil {
		return s.many.First()
	}
	return s.few[0]
}

// Add inserts a number. It returns false if the number was already present.
func (s *Sparse) Add(number uint64) bool {
	if len(s.few) == maxSparse {
		s.many = new(Set)
		for _, n := range s.few {
			s.many.Add(n)
		}
		s.few = nil
	}
	if s.many != nil {
		return s.many.Add(number)
	}
	at, found := slices.BinarySearch(s.few, number)
	if !found {
		s.few = slices.Insert(s.few, at, number)
	}
	return !found
}

// Remove removes a number. It returns false if the number was not there.
func (s *Sparse) Remove(number uint64) (found bool) {
	if s.many != nil {
		if found = s.many.Remove(number); s.many.Empty() {
			s.many = nil
		}
		return found
	}
	at, found := slices.BinarySearch(s.few, number)
	if found {
		s.few = slices.Delete(s.few, at, at+1)
	}
	return found
}

// Bytes returns the approximate memory use of the numbers. It is 0 for an empty set.
func (s *Sparse) Bytes() int {
	switch {
	case s.many != nil:
		return s.many.Bytes()
	case len(s.few) == 0:
		return 0
	}
	return 8 * cap(s.few)
}
