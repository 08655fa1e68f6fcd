package frame

import (
	"cmp"
	"maps"
	"math"
	"math/bits"
	"slices"

	"github.com/warrenmq/warren/internal/xmaps"
)

// MaxString is the maximum length of a string. The next length, -1 as a signed number, means a null string.
const MaxString = math.MaxUint16 - 1

// countBytes is the length of the count that precedes a list or a map.
const countBytes = 4

// coder either appends fields to b or consumes them from b, so that each command describes its layout once.
type coder struct {
	b        []byte
	decoding bool
	bad      bool // the input is malformed
}

// take consumes n bytes. It returns nil if there are fewer.
func (c *coder) take(n uint64) []byte {
	if n > uint64(len(c.b)) {
		c.b, c.bad = nil, true
		return nil
	}
	taken := c.b[:n:n]
	c.b = c.b[n:]
	return taken
}

// omitted reports whether an optional last field is absent from the input, or is to be left out of the output because it is empty.
func (c *coder) omitted(empty bool) bool {
	if c.decoding {
		return len(c.b) == 0
	}
	return empty
}

// ignoreRest drops the remaining input.
func (c *coder) ignoreRest() {
	if c.decoding {
		c.b = nil
	}
}

func number[T ~uint8 | ~uint16 | ~uint32 | ~uint64](c *coder, v *T) {
	size := bits.Len64(uint64(^T(0))) / 8
	if !c.decoding {
		for i := size - 1; i >= 0; i-- {
			c.b = append(c.b, byte(uint64(*v)>>(8*i)))
		}
		return
	}
	var n uint64
	for _, b := range c.take(uint64(size)) {
		n = n<<8 | uint64(b)
	}
	*v = T(n)
}

// signed codes a signed number by way of the unsigned type U of the same size.
func signed[U uint16 | uint64, T int16 | int64](c *coder, v *T) {
	u := U(*v)
	number(c, &u)
	if c.decoding {
		*v = T(u)
	}
}

func boolean(c *coder, v *bool) {
	var b uint8
	if *v {
		b = 1
	}
	number(c, &b)
	if c.decoding {
		*v, c.bad = b == 1, c.bad || b > 1
	}
}

// text codes a string. A null string is decoded as "".
func text(c *coder, v *string) {
	size := uint16(min(len(*v), MaxString))
	number(c, &size)
	switch {
	case !c.decoding:
		c.b = append(c.b, (*v)[:size]...)
	case size <= MaxString:
		*v = string(c.take(uint64(size)))
	}
}

// blob codes bytes with a 32-bit length. An empty value is encoded as null.
func blob(c *coder, v *[]byte) {
	size := cmp.Or(uint32(len(*v)), math.MaxUint32)
	number(c, &size)
	switch {
	case !c.decoding:
		c.b = append(c.b, *v...)
	case size != 0 && size != math.MaxUint32:
		*v = c.take(uint64(size))
	}
}

// rest codes the bytes up to the end of the frame.
func rest(c *coder, v *[]byte) {
	if c.decoding {
		*v = c.take(uint64(len(c.b)))
		return
	}
	c.b = append(c.b, *v...)
}

// list codes a count and that many elements. The slice grows with the input, whatever the count claims.
func list[T any](c *coder, v *[]T, limit int, element func(*coder, *T)) {
	count := uint32(len(*v))
	number(c, &count)
	if !c.decoding {
		for i := range *v {
			element(c, &(*v)[i])
		}
		return
	}
	c.bad = c.bad || int64(count) > int64(limit)
	for i := 0; i < int(count) && !c.bad; i++ {
		var zero T
		*v = append(*v, zero)
		element(c, &(*v)[i])
	}
}

// uncounted codes a list that ends the frame. Like RabbitMQ, the decoder ignores the count and reads to the end.
func uncounted[T any](c *coder, v *[]T, element func(*coder, *T)) {
	if !c.decoding {
		list(c, v, MaxElements, element)
		return
	}
	c.take(countBytes)
	for len(c.b) > 0 && !c.bad {
		var zero T
		*v = append(*v, zero)
		element(c, &(*v)[len(*v)-1])
		c.bad = c.bad || len(*v) > MaxElements
	}
}

func texts(c *coder, v *[]string) { list(c, v, MaxElements, text) }

// table codes a map that ends the frame. Like RabbitMQ, the decoder ignores the count and reads to the end.
func table[V any](c *coder, v *map[string]V, value func(*coder, *V)) {
	count := uint32(len(*v))
	number(c, &count)
	if !c.decoding {
		for _, key := range slices.Sorted(maps.Keys(*v)) {
			element := (*v)[key]
			text(c, &key)
			value(c, &element)
		}
		return
	}
	for len(c.b) > 0 && !c.bad {
		var key string
		var element V
		text(c, &key)
		value(c, &element)
		xmaps.Put(v, key, element)
		c.bad = c.bad || len(*v) > MaxElements
	}
}

func properties(c *coder, v *map[string]string) { table(c, v, text) }

// optionalProperties codes a map that may be absent. Like RabbitMQ, the decoder ignores bytes that are too few for a count.
func optionalProperties(c *coder, v *map[string]string) {
	if c.decoding && len(c.b) < countBytes {
		c.ignoreRest()
	}
	if !c.omitted(len(*v) == 0) {
		properties(c, v)
	}
}
