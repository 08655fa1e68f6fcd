package mqttstate

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/varint"
)

var errEncoding = errors.New("malformed MQTT state; it is corrupt or was written by a newer version of Warren")

// coder is either an encoder or a decoder, so each type needs only one function for both directions. Numbers are varints. Strings and lists
// have a length prefix. Encoding never modifies the value. After a decoding error, all further values decode as zero.
type coder struct {
	in       varint.Reader // the remaining input when decoding; it also records a failure in either direction
	buf      []byte        // the output when encoding
	decoding bool
}

func (c *coder) fail() {
	c.buf = nil
	c.in.Fail()
}

// finish reports a decoding error or trailing bytes.
func (c *coder) finish() error {
	if !c.in.Done() {
		return errEncoding
	}
	return nil
}

func number[T ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~int64 | ~int](c *coder, v *T) {
	if !c.decoding {
		c.buf = binary.AppendUvarint(c.buf, uint64(*v))
		return
	}
	if n := c.in.Uvarint(); uint64(T(n)) != n {
		c.fail()
	} else if !c.in.Failed() {
		*v = T(n)
	}
}

// length encodes or decodes the length of a string or list. A decoded length never exceeds the remaining input.
func (c *coder) length(n int) int {
	v := uint64(n)
	number(c, &v)
	if c.in.Failed() || (c.decoding && v > uint64(c.in.Len())) {
		c.fail()
		return 0
	}
	return int(v)
}

// present encodes or decodes a presence flag and returns it.
func (c *coder) present(is bool) bool {
	var v uint8
	if is {
		v = 1
	}
	number(c, &v)
	if v > 1 {
		c.fail()
	}
	return v == 1
}

func (c *coder) flag(v *bool) {
	if is := c.present(*v); c.decoding {
		*v = is
	}
}

// text encodes or decodes a string or byte slice. Decoding makes a copy, so that the state does not keep log entries in memory.
func text[T string | []byte](c *coder, v *T) {
	switch n := c.length(len(*v)); {
	case !c.decoding:
		c.buf = append(c.buf, *v...)
	case n > 0:
		*v = T(slices.Clone(c.in.Take(uint64(n))))
	}
}

func (c *coder) id(v *[16]byte) {
	if c.decoding {
		copy(v[:], c.in.Take(uint64(len(v))))
	} else {
		c.buf = append(c.buf, v[:]...)
	}
}

func (c *coder) time(v *time.Time) {
	if !c.present(!v.IsZero()) {
		return
	}
	ms := v.UnixMilli()
	number(c, &ms)
	if c.decoding {
		*v = time.UnixMilli(ms)
	}
}

// list encodes or decodes a slice. Decoding does not preallocate, so a corrupt length cannot cause a large allocation.
func list[T any](c *coder, v *[]T, element func(*coder, *T)) {
	n := c.length(len(*v))
	for i := 0; i < n && !c.in.Failed(); i++ {
		if c.decoding {
			*v = append(*v, *new(T))
		}
		element(c, &(*v)[i])
	}
}

func optional[T any](c *coder, v **T, element func(*coder, *T)) {
	if c.present(*v != nil) {
		required(c, v, element)
	}
}

func required[T any](c *coder, v **T, element func(*coder, *T)) {
	if c.decoding {
		*v = new(T)
	}
	element(c, *v)
}
