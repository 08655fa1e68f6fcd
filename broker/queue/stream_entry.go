package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// ExtensionStreamEntry marks a message that was published with the stream protocol, and requires level 4. The message's Body holds the
// entry's bytes exactly as they were published. The value is:
//
//	flags u8 (1: filter value, 2: publisher, 4: previous ID, 8: sub-batch, 16: position, 32: generation)
//	[filter value: uv length and bytes]
//	[publisher: uv length and bytes, publishing ID uv]
//	[previous ID uv]
//	[generation uv]
//	[records uv, codec u8, uncompressed size uv]
//	[position uv]
const ExtensionStreamEntry ExtensionTag = 10

const (
	entryHasFilter = 1 << iota
	entryHasPublisher
	entryHasPrevious
	entryIsBatch
	entryHasPosition
	entryHasGeneration
	entryFlags = entryHasGeneration<<1 - 1
)

// MaxStreamName is the maximum length, in bytes, of a publisher's reference and of a consumer's name.
const MaxStreamName = tracking.MaxName

// StreamEntry describes one entry of the stream protocol: a single message, or a sub-batch of messages.
type StreamEntry struct {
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
	// Generation identifies the publisher's declaration: see DeclarePublisher.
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

// AppendTo adds the entry to a message's extensions.
func (e *StreamEntry) AppendTo(dst Extensions) Extensions {
	var buf [MaxStreamName + 139]byte // so that the longest reference causes no allocation
	value, flags := buf[:1], byte(0)
	if e.HasFilter {
		flags |= entryHasFilter
		value = append(binary.AppendUvarint(value, uint64(len(e.Filter))), e.Filter...)
	}
	if len(e.Publisher) > 0 {
		flags |= entryHasPublisher
		value = append(binary.AppendUvarint(value, uint64(len(e.Publisher))), e.Publisher...)
		value = binary.AppendUvarint(value, e.ID)
		if e.HasPrevious {
			flags |= entryHasPrevious
			value = binary.AppendUvarint(value, e.Previous)
		}
		if e.Generation > 0 {
			flags |= entryHasGeneration
			value = binary.AppendUvarint(value, e.Generation)
		}
	}
	if e.Records > 0 {
		flags |= entryIsBatch
		value = append(binary.AppendUvarint(value, uint64(e.Records)), e.Codec)
		value = binary.AppendUvarint(value, uint64(e.Uncompressed))
		if e.HasPosition || e.Position > 0 {
			flags |= entryHasPosition
			value = binary.AppendUvarint(value, uint64(e.Position))
		}
	}
	value[0] = flags
	return dst.Append(ExtensionStreamEntry, value)
}

// StreamEntry decodes the value of ExtensionStreamEntry into entry, whose slices then point into e. It returns false, and leaves entry
// zero, if there is no valid value.
func (e Extensions) StreamEntry(entry *StreamEntry) bool {
	*entry = StreamEntry{}
	value, ok := e.Get(ExtensionStreamEntry)
	if ok && !entry.parse(value) {
		*entry, ok = StreamEntry{}, false
	}
	return ok
}

// entryFlags returns the flags of the stream entry in e, or 0 if there is none.
func (e Extensions) entryFlags() byte {
	value, _ := e.Get(ExtensionStreamEntry)
	if len(value) == 0 {
		return 0
	}
	return value[0]
}

func (e *StreamEntry) parse(value []byte) bool {
	if len(value) == 1 && value[0] == 0 {
		return true
	}
	r := newReader(value)
	flags := r.Byte()
	valid := flags&^entryFlags == 0
	if flags&entryHasFilter != 0 {
		e.Filter, e.HasFilter = r.Bytes(), true
	}
	if flags&entryHasPublisher != 0 {
		e.Publisher, e.ID = r.Bytes(), r.Uvarint()
		valid = valid && len(e.Publisher) > 0 && len(e.Publisher) <= MaxStreamName
	}
	if flags&entryHasPrevious != 0 {
		e.Previous, e.HasPrevious = r.Uvarint(), true
		valid = valid && flags&entryHasPublisher != 0
	}
	if flags&entryHasGeneration != 0 {
		e.Generation = r.Uvarint()
		valid = valid && e.Generation > 0 && flags&entryHasPublisher != 0
	}
	if flags&entryIsBatch != 0 {
		records := r.Uvarint()
		e.Records, e.Codec, e.Uncompressed = uint16(records), r.Byte(), r.Uvarint32()
		valid = valid && records > 0 && records == uint64(e.Records)
	}
	if flags&entryHasPosition != 0 {
		position := r.Uvarint()
		e.Position, e.HasPosition = uint16(position), true
		valid = valid && position < uint64(e.Records)
	}
	return valid && r.Done()
}
