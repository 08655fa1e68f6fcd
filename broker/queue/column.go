package queue

type number interface {
	uint8 | uint16 | uint32 | uint64
}

// column holds one number per message of a run, at index seq - extra.base. To save memory, it has a single element if all the numbers are
// equal, and none if they are all 0.
type column[T number] []T

// newColumn builds a column and takes ownership of values.
func newColumn[T number](values []T) column[T] {
	for _, v := range values {
		if v != values[0] {
			return values
		}
	}
	if len(values) == 0 || values[0] == 0 {
		return nil
	}
	return column[T]{values[0]}
}

func (c column[T]) get(i uint32) T {
	switch len(c) {
	case 0:
		return 0
	case 1:
		return c[0]
	default:
		return c[i]
	}
}

// part returns the column for messages [i, j).
func (c column[T]) part(i, j uint32) column[T] {
	if len(c) <= 1 {
		return c
	}
	return newColumn(c[i:j:j])
}

// collapse returns a uniform column if messages [i, j) all have the same number, and otherwise c.
func (c column[T]) collapse(i, j uint32) column[T] {
	if part := c.part(i, j); len(part) <= 1 {
		return part
	}
	return c
}

// clonePart returns a modifiable copy of the column's values for messages [i, j).
func clonePart(c column[uint32], i, j uint32) column[uint32] {
	return append(column[uint32](nil), c.part(i, j)...)
}

// each expands the column to a separate element for each of n messages.
func (c column[T]) each(n uint32) column[T] {
	if m := uint32(len(c)); m >= n && (m > 1 || n == 1) {
		return c
	}
	all := make(column[T], n)
	for i := range all {
		all[i] = c.get(uint32(i))
	}
	return all
}

// like reports whether every message in both columns has the same value.
func (c column[T]) like(d column[T]) bool {
	return len(c) <= 1 && len(c) == len(d) && c.get(0) == d.get(0)
}

// fill sets elements [i, j) in a column of n messages.
func (c column[T]) fill(n, i, j uint32, v T) column[T] {
	for c = c.each(n); i < j; i++ {
		c[i] = v
	}
	return c
}
