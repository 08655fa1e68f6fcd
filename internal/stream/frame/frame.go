// Package frame is the codec of RabbitMQ's stream protocol, for servers and clients.
//
// A frame is a size (u32), a key (u16), a version (u16) and the fields of one command, all big-endian. Most commands begin with a
// correlation ID. The package holds no sockets and no state. Every length is checked before memory is allocated for it.
package frame

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// SizeBytes is the length of the size that precedes a frame's payload.
const SizeBytes = 4

// MaxElements limits the lists and maps of a command, except for lists of numbers and the entries of Publish and Deliver.
const MaxElements = 1 << 14

// The errors of the decoders.
var (
	ErrUnknown   = errors.New("unknown command")
	ErrMalformed = errors.New("malformed frame")
	ErrTooLarge  = errors.New("frame too large")
)

// Command is a request, a response or a one-way command. Each is a pointer to a struct of this package.
type Command interface {
	Key() Key
	// fields encodes or decodes everything after the correlation ID.
	fields(c *coder)
}

// Size returns the payload size of the frame that starts with header, which must have at least SizeBytes.
func Size(header []byte, limit int) (int, error) {
	size := binary.BigEndian.Uint32(header)
	if int64(size) > int64(limit) {
		return 0, fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrTooLarge, size, limit)
	}
	return int(size), nil
}

// Read reads one frame of at most limit bytes and returns its payload. It reuses buf if that is large enough.
func Read(r io.Reader, buf []byte, limit int) ([]byte, error) {
	buf = slices.Grow(buf[:0], SizeBytes)[:SizeBytes]
	if _, err := io.ReadFull(r, buf); err != nil {
		return nil, err
	}
	size, err := Size(buf, limit)
	if err != nil {
		return nil, err
	}
	buf = slices.Grow(buf[:0], size)[:size]
	_, err = io.ReadFull(r, buf)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return buf, err
}

// KeyOf returns the key of a payload, or 0 if the payload is too short to have one.
func KeyOf(payload []byte) Key {
	if len(payload) < 2 {
		return 0
	}
	return Key(binary.BigEndian.Uint16(payload))
}

// Parse decodes a frame's payload. The correlation ID is 0 for a command that has none. Byte slices in the command point into payload.
func Parse(payload []byte) (correlation uint32, command Command, err error) {
	c := coder{b: payload, decoding: true}
	var key Key
	var version uint16
	number(&c, &key)
	number(&c, &version)
	if c.bad {
		return 0, nil, fmt.Errorf("%w: it has no key and version", ErrMalformed)
	}
	command = newCommand(key, version)
	if command == nil {
		return 0, nil, fmt.Errorf("%w: key %#x, version %d", ErrUnknown, uint16(key), version)
	}
	if key.correlated() {
		number(&c, &correlation)
	}
	command.fields(&c)
	if c.bad || len(c.b) > 0 {
		return 0, nil, fmt.Errorf("%w: %v of %d bytes", ErrMalformed, key, len(payload))
	}
	return correlation, command, nil
}

// Append appends a complete frame. It ignores the correlation ID if the command has none. A string is cut at MaxString bytes.
func Append(dst []byte, correlation uint32, command Command) []byte {
	key, version := command.Key(), uint16(1)
	switch command := command.(type) {
	case *Publish:
		version = command.Version
	case *Deliver:
		version = command.Version
	}
	c := coder{b: begin(dst, key, version)}
	if key.correlated() {
		number(&c, &correlation)
	}
	command.fields(&c)
	return finish(c.b, len(dst))
}

// begin appends the header of a frame. finish fills in its size.
func begin(dst []byte, key Key, version uint16) []byte {
	return append(dst, 0, 0, 0, 0, byte(key>>8), byte(key), byte(version>>8), byte(version))
}

func finish(b []byte, start int) []byte {
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-SizeBytes))
	return b
}
