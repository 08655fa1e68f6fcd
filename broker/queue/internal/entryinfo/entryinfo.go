// Package entryinfo encodes what the stream protocol says about a published entry: its filter value, its publisher, and the shape of a
// sub-batch. Package queue stores the result as an extension of the message.
//
// The encoding is part of log entries and segment files, so a change requires a new cluster level. The package takes no locks.
package entryinfo

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue/internal/tracking"
	"github.com/warrenmq/warren/internal/varint"
)

// The flags, which are the first byte of an encoded entry.
const (
	hasFilter = 1 << iota
	HasPublisher
	hasPrevious
	IsBatch
	hasPosition
	hasGeneration
	allFlags = hasGeneration<<1 - 1
)

// Entry describes one entry of the stream protocol: a single message, or a sub-batch of messages.
type Entry struct {
	Filter    []byte // the filter value, which may be empty
	HasFilter bool

	// Publisher is the reference of a named publisher, or empty. A stream drops and confirms an entry whose ID is not above the highest ID
	// that it has stored for that reference.
	Publisher []byte
	ID        uint64
	// Previous is the highest ID that the publisher sent before this one. A stream refuses the entry unless it has stored an ID at least that
	// high. Otherwise a resend of the refused earlier entry would be confirmed as a duplicate, and lost.
	Previous    uint64
	HasPrevious bool
	// Generation identifies the publisher's declaration: see queue.DeclarePublisher.
	Generation uint64

	// Records is the number of messages in a sub-batch, or 0 for a single message. Each record has its own sequence number.
	Records      uint16
	Codec        uint8
	Uncompressed uint32
	// Position identifies one record of a sub-batch. It is never stored. It is set, with HasPosition, when a message is read by its
	// sequence number. Message.Validate rejects such a message, because publishing it would store all the records again.
	Position    uint16
	HasPosition bool
}

// Encode returns the encoded entry. It overwrites buf, which must not be empty, and allocates only if buf is too short.
//
//	flags u8 (1: filter value, 2: publisher, 4: previous ID, 8: sub-batch, 16: position, 32: generation)
//	[filter value: uv length and bytes]
//	[publisher: uv length and bytes, publishing ID uv]
//	[previous ID uv]
//	[generation uv]
//	[records uv, codec u8, uncompressed size uv]
//	[position uv]
func (e *Entry) Encode(buf []byte) []byte {
	value, flags := buf[:1], byte(0)
	if e.HasFilter {
		flags |= hasFilter
		value = append(binary.AppendUvarint(value, uint64(len(e.Filter))), e.Filter...)
	}
	if len(e.Publisher) > 0 {
		flags |= HasPublisher
		value = append(binary.AppendUvarint(value, uint64(len(e.Publisher))), e.Publisher...)
		value = binary.AppendUvarint(value, e.ID)
		if e.HasPrevious {
			flags |= hasPrevious
			value = binary.AppendUvarint(value, e.Previous)
		}
		if e.Generation > 0 {
			flags |= hasGeneration
			value = binary.AppendUvarint(value, e.Generation)
		}
	}
	if e.Records > 0 {
		flags |= IsBatch
		value = append(binary.AppendUvarint(value, uint64(e.Records)), e.Codec)
		value = binary.AppendUvarint(value, uint64(e.Uncompressed))
		if e.HasPosition || e.Position > 0 {
			flags |= hasPosition
			value = binary.AppendUvarint(value, uint64(e.Position))
		}
	}
	value[0] = flags
	return value
}

// Parse decodes value into e, which must be zero, and reports whether it is valid. The slices of e then point into value.
func (e *Entry) Parse(value []byte) bool {
	if len(value) == 1 && value[0] == 0 {
		return true
	}
	r := varint.NewStrictReader(value)
	flags := r.Byte()
	valid := flags&^allFlags == 0
	if flags&hasFilter != 0 {
		e.Filter, e.HasFilter = r.Take(r.Uvarint()), true
	}
	if flags&HasPublisher != 0 {
		e.Publisher, e.ID = r.Take(r.Uvarint()), r.Uvarint()
		valid = valid && len(e.Publisher) > 0 && len(e.Publisher) <= tracking.MaxName
	}
	if flags&hasPrevious != 0 {
		e.Previous, e.HasPrevious = r.Uvarint(), true
		valid = valid && flags&HasPublisher != 0
	}
	if flags&hasGeneration != 0 {
		e.Generation = r.Uvarint()
		valid = valid && e.Generation > 0 && flags&HasPublisher != 0
	}
	if flags&IsBatch != 0 {
		records := r.Uvarint()
		e.Records, e.Codec, e.Uncompressed = uint16(records), r.Byte(), r.Uvarint32()
		valid = valid && records > 0 && records == uint64(e.Records)
	}
	if flags&hasPosition != 0 {
		position := r.Uvarint()
		e.Position, e.HasPosition = uint16(position), true
		valid = valid && position < uint64(e.Records)
	}
	return valid && r.Done()
}
