// Package streamclient is a minimal client of RabbitMQ's stream protocol, for tests that need control over each frame.
//
// It shares no code with Warren's codec, so that an error in the codec cannot hide on both sides of a test.
package streamclient

import (
	"encoding/binary"
	"fmt"
	"io"
	"strings"
)

// Key identifies a command.
type Key uint16

// The commands, in the order of their keys.
const (
	DeclarePublisher Key = iota + 1
	Publish
	PublishConfirm
	PublishError
	QueryPublisherSequence
	DeletePublisher
	Subscribe
	Deliver
	Credit
	StoreOffset
	QueryOffset
	Unsubscribe
	Create
	Delete
	Metadata
	MetadataUpdate
	PeerProperties
	SaslHandshake
	SaslAuthenticate
	Tune
	Open
	Close
	Heartbeat
	Route
	Partitions
	ConsumerUpdate
	ExchangeCommandVersions
	StreamStats
	CreateSuperStream
	DeleteSuperStream
	ResolveOffsetSpec

	// Response is the bit that marks a response.
	Response Key = 0x8000
)

const keyNames = `DeclarePublisher Publish PublishConfirm PublishError QueryPublisherSequence DeletePublisher Subscribe Deliver Credit StoreOffset
	QueryOffset Unsubscribe Create Delete Metadata MetadataUpdate PeerProperties SaslHandshake SaslAuthenticate Tune Open Close Heartbeat Route
	Partitions ConsumerUpdate ExchangeCommandVersions StreamStats CreateSuperStream DeleteSuperStream ResolveOffsetSpec`

func (k Key) String() string {
	names, command := strings.Fields(keyNames), int(k&^Response)
	switch {
	case command == 0 || command > len(names):
		return fmt.Sprintf("Key%#x", uint16(k))
	case k&Response != 0:
		return names[command-1] + "Response"
	}
	return names[command-1]
}

// OK is the response code for success.
const OK uint16 = 1

// Start is an offset specification. Only the types 4 (offset) and 5 (timestamp) have a value.
type Start struct {
	Type  uint16
	Value int64
}

// The offset specifications without a value. AsSubscribed is valid only in the response to ConsumerUpdate.
var AsSubscribed, First, Last, Next = Start{}, Start{Type: 1}, Start{Type: 2}, Start{Type: 3}

// Offset returns the specification of an absolute offset.
func Offset(offset int64) Start { return Start{4, offset} }

// Timestamp returns the specification of a time in Unix milliseconds.
func Timestamp(ms int64) Start { return Start{5, ms} }

// Raw is a field that is encoded without a length.
type Raw []byte

// Map is a map of strings, given as alternating keys and values.
type Map []string

// Encode encodes fields according to their Go types. It panics on a type that the protocol does not have.
func Encode(fields ...any) (b Raw) {
	for _, field := range fields {
		switch v := field.(type) {
		case Raw:
			b = append(b, v...)
		case string:
			b = append(binary.BigEndian.AppendUint16(b, uint16(len(v))), v...)
		case []byte:
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
		case []string:
			b = appendStrings(b, len(v), v)
		case Map:
			b = appendStrings(b, len(v)/2, v)
		case Start:
			b = binary.BigEndian.AppendUint16(b, v.Type)
			if v.Type == 4 || v.Type == 5 {
				b = binary.BigEndian.AppendUint64(b, uint64(v.Value))
			}
		default:
			var err error
			if b, err = binary.Append(b, binary.BigEndian, v); err != nil {
				panic(err)
			}
		}
	}
	return b
}

func appendStrings(b Raw, count int, list []string) Raw {
	b = binary.BigEndian.AppendUint32(b, uint32(count))
	for _, s := range list {
		b = append(b, Encode(s)...)
	}
	return b
}

// Frame is a received frame. Its methods consume one field each. After reading past the end, they return zeros and Err is set.
type Frame struct {
	Key     Key
	Version uint16
	Rest    []byte // the fields that have not been consumed
	Err     error
}

// Take consumes n bytes.
func (f *Frame) Take(n int) []byte {
	if n > len(f.Rest) {
		f.Err, f.Rest = fmt.Errorf("%s: %w", f.Key, io.ErrUnexpectedEOF), nil
		return make([]byte, min(n, 8))
	}
	taken := f.Rest[:n]
	f.Rest = f.Rest[n:]
	return taken
}

// Uint8 consumes a byte.
func (f *Frame) Uint8() uint8 { return f.Take(1)[0] }

// Uint16 consumes a 16-bit integer.
func (f *Frame) Uint16() uint16 { return binary.BigEndian.Uint16(f.Take(2)) }

// Uint32 consumes a 32-bit integer.
func (f *Frame) Uint32() uint32 { return binary.BigEndian.Uint32(f.Take(4)) }

// Uint64 consumes a 64-bit integer.
func (f *Frame) Uint64() uint64 { return binary.BigEndian.Uint64(f.Take(8)) }

// Text consumes a string.
func (f *Frame) Text() string { return string(f.Take(int(f.Uint16()))) }

// List consumes a list, and calls element to consume each element.
func List[T any](f *Frame, element func() T) (list []T) {
	for n := f.Uint32(); n > 0 && f.Err == nil; n-- {
		list = append(list, element())
	}
	return list
}
