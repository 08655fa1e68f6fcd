// Package gobcodec encodes and decodes self-contained gob messages, and reuses the work of describing their types.
//
// A new gob.Encoder writes the definitions of a value's types before the value, and a new gob.Decoder compiles them. For a small message,
// that is over ten times the work of the value itself. A Codec keeps encoders and decoders that have already seen the definitions. Its
// messages are exactly those of a new gob.Encoder, so it works with peers that use one.
package gobcodec

import (
	"bytes"
	"encoding/gob"
	"sync"
)

const (
	// maxPooledBytes is the size of the largest message after which an encoder or a decoder is kept, because each retains a buffer.
	maxPooledBytes = 64 << 10
	// maxSenders limits the sets of definitions that have a pool of decoders. Each process of each node can send another set.
	maxSenders = 32
)

// Codec handles the messages of one type. T must not contain an interface, whose types would be defined in the middle of a value. The zero
// value is ready to use, and is safe for concurrent use.
type Codec[T any] struct {
	encoders sync.Pool

	mu       sync.Mutex
	decoders map[string]*sync.Pool // by the definitions that they have read
}

type encoder struct {
	*gob.Encoder
	out         bytes.Buffer
	definitions []byte
}

// Append appends the message for v. It panics if gob does not support T.
func (c *Codec[T]) Append(dst []byte, v *T) []byte {
	e, used := c.encoders.Get().(*encoder)
	if !used {
		e = new(encoder)
		e.Encoder = gob.NewEncoder(&e.out)
	}
	e.out.Reset()
	if err := e.Encode(v); err != nil {
		panic("gobcodec: " + err.Error())
	}
	dst = append(append(dst, e.definitions...), e.out.Bytes()...)
	if !used {
		e.definitions = bytes.Clone(e.out.Bytes()[:definitionsLength(e.out.Bytes())])
	}
	if e.out.Len() <= maxPooledBytes {
		c.encoders.Put(e)
	}
	return dst
}

type decoder struct {
	*gob.Decoder
	in bytes.Reader // an io.ByteReader, so that the Decoder does not read ahead
}

// Decode decodes a message into v.
func (c *Codec[T]) Decode(message []byte, v *T) error {
	n := definitionsLength(message)
	pool := c.poolFor(message[:n])
	d, used := pool.Get().(*decoder)
	if used {
		d.in.Reset(message[n:])
	} else {
		d = new(decoder)
		d.in.Reset(message)
		d.Decoder = gob.NewDecoder(&d.in)
	}
	err := d.Decode(v)
	if d.in.Reset(nil); err == nil && len(message) <= maxPooledBytes {
		pool.Put(d)
	}
	return err
}

func (c *Codec[T]) poolFor(definitions []byte) *sync.Pool {
	c.mu.Lock()
	defer c.mu.Unlock()
	pool := c.decoders[string(definitions)]
	if pool == nil {
		if c.decoders == nil || len(c.decoders) == maxSenders {
			c.decoders = make(map[string]*sync.Pool)
		}
		pool = new(sync.Pool)
		c.decoders[string(definitions)] = pool
	}
	return pool
}

// definitionsLength returns the length of the type definitions at the start of a gob stream. Each part of the stream is its length, a type
// ID, and the content. A definition has a negative ID.
func definitionsLength(stream []byte) int {
	for at := 0; ; {
		length, rest := readUint(stream[at:])
		if length == 0 || length > uint64(len(rest)) {
			return at
		}
		if id, _ := readUint(rest[:length]); id&1 == 0 { // the lowest bit is the sign
			return at
		}
		at = len(stream) - len(rest) + int(length)
	}
}

// readUint reads an unsigned integer in gob's encoding. It returns 0 if the input is malformed.
func readUint(b []byte) (n uint64, rest []byte) {
	switch {
	case len(b) == 0:
		return 0, nil
	case b[0] < 0x80:
		return uint64(b[0]), b[1:]
	}
	size := -int(int8(b[0]))
	if size > 8 || size >= len(b) {
		return 0, nil
	}
	for _, digit := range b[1 : 1+size] {
		n = n<<8 | uint64(digit)
	}
	return n, b[1+size:]
}
