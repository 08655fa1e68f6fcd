package wire

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
)

// methodHeaderSize is the size of the class and method IDs.
const methodHeaderSize = 4

// Method is an AMQP method. Every implementation is a pointer to a struct.
type Method interface {
	// ID returns the method's class ID and method ID.
	ID() (class, method uint16)
	// Name returns the method's name in the specification, such as "queue.declare".
	Name() string

	fields(coder) coder
}

// MethodKey packs a class ID and a method ID as class<<16 | method.
type MethodKey uint32

// IDs splits k into its class ID and method ID.
func (k MethodKey) IDs() (class, method uint16) { return uint16(k >> 16), uint16(k) }

// PeekMethod returns the key of the method in payload, or 0 if payload is too short. It lets hot paths skip
// ParseMethod.
func PeekMethod(payload []byte) MethodKey {
	if len(payload) < methodHeaderSize {
		return 0
	}
	return MethodKey(binary.BigEndian.Uint32(payload))
}

// ParseMethod decodes a method frame's payload. The result does not alias payload.
func ParseMethod(payload []byte) (Method, error) {
	key := PeekMethod(payload)
	newMethod, known := constructors[key]
	if !known {
		class, method := key.IDs()
		return nil, &Error{Code: CommandInvalid, Text: fmt.Sprintf("unknown method {%d,%d}", class, method), ClassID: class, MethodID: method}
	}
	m := newMethod()
	d := decoder{b: payload[methodHeaderSize:]}
	m.fields(coder{in: &d})
	if err := d.finish(key, payload); err != nil {
		return nil, err
	}
	return m, nil
}

// AppendMethodFrame appends a method frame. It truncates any short-string field longer than 255 bytes, and replaces a table that cannot be
// encoded with an empty one. Such values are bugs in the caller, but must not crash the node.
func AppendMethodFrame(dst []byte, channel uint16, m Method) []byte {
	start := len(dst)
	dst = beginFrame(dst, FrameMethod, channel)
	class, method := m.ID()
	dst = appendShort(appendShort(dst, class), method)
	return endFrame(m.fields(coder{out: dst}).out, start)
}

// finish returns a RabbitMQ-compatible error if decoding failed or did not consume the whole payload.
func (d *decoder) finish(key MethodKey, payload []byte) error {
	if d.err == nil && len(d.b) == 0 {
		return nil
	}
	return decodeFault(key, payload, d.err)
}

func decodeFault(key MethodKey, payload []byte, cause error) error {
	cause = cmp.Or(cause, errTrailing)
	class, method := key.IDs()
	e := &Error{Code: FrameError, Text: errUTF8.Error(), ClassID: class, MethodID: method, Cause: cause}
	if !errors.Is(cause, errUTF8) {
		arguments := payload[min(len(payload), methodHeaderSize):]
		e.Text, e.unquoted = "cannot decode "+erlangOctets(arguments), fmt.Sprintf("cannot decode %d octets", len(arguments))
	}
	return e
}
