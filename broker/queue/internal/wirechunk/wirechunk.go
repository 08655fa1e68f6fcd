// Package wirechunk converts stored messages of the stream protocol to their wire form and back, without loss.
//
// The wire form has two parts. The data is the entries, exactly as a Deliver frame carries them. The envelopes hold everything else that
// the stored messages have. Each entry inherits its envelope from the one before, so only changes take space:
//
//	summary uv: size of the stored messages << 1 | whether an entry is a sub-batch
//	changes, each:
//	  entries since the previous change or the start << 3 | flags, uv
//	  [flag 1, filter value: 0 for none, or length + 1 uv and bytes]
//	  [flag 2, publisher: uv length and an entryinfo.Entry that has nothing else]
//	  [flag 4, layout: the four fields of Layout, each with a uv length]
//
// The first entry inherits no filter value, no publisher and Plain. An inherited publishing ID increases by one with each entry.
//
// The encoding is part of segment files, which all replicas must write identically, so a change requires a new cluster level. The package
// takes no locks.
package wirechunk

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/warrenmq/warren/broker/queue/internal/entryinfo"
)

const (
	// MaxEntries is the most entries in a chunk.
	MaxEntries = math.MaxUint16
	// MaxMessageBytes is the largest size of a chunk's stored messages.
	MaxMessageBytes = 1 << 30
	// EntryTag is the tag of the extension that holds an entryinfo.Entry.
	EntryTag = 10
)

const (
	newFilter = 1 << iota
	newPublisher
	newLayout
	flagBits = iota
)

const (
	// A sub-batch starts with a byte that has batchBit and the codec, its records u16, and its uncompressed size u32.
	batchBit    = 0x80
	batchHeader = 7
	maxCodec    = 7
	// Every entry ends with its length u32 and its body. The numbers are big-endian.
	lengthBytes = 4
)

// Layout is an encoded message without its entryinfo.Entry, its body and their lengths. The message is
//
//	Head, length of the extensions uv, Before, EntryTag, the entry with its uv length, After, Tail, the body with its uv length
type Layout struct{ Head, Before, After, Tail []byte }

// Plain is the layout of a message that has no other extension, no exchange, no routing key and no properties. It must not be changed.
var Plain = Layout{Head: []byte{128}, Tail: []byte{0, 0, 2, 0, 0}}

func (l *Layout) equal(other *Layout) bool {
	return bytes.Equal(l.Head, other.Head) && bytes.Equal(l.Before, other.Before) && bytes.Equal(l.After, other.After) &&
		bytes.Equal(l.Tail, other.Tail)
}

// envelope is what an entry inherits. Its entry has no fields of a sub-batch, because the data has those.
type envelope struct {
	entry  entryinfo.Entry
	layout Layout
}

// advance turns an entry's envelope into the one that the next entry inherits.
func (v *envelope) advance() {
	if e := &v.entry; len(e.Publisher) > 0 {
		e.Previous, e.HasPrevious, e.ID = e.ID, true, e.ID+1
	}
}

// publisherOf returns the fields of an entry that describe its publisher.
func publisherOf(e *entryinfo.Entry) entryinfo.Entry {
	return entryinfo.Entry{Publisher: e.Publisher, ID: e.ID, Previous: e.Previous, HasPrevious: e.HasPrevious, Generation: e.Generation}
}

func (v *envelope) setPublisher(from *entryinfo.Entry) {
	filter, hasFilter := v.entry.Filter, v.entry.HasFilter
	v.entry = publisherOf(from)
	v.entry.Filter, v.entry.HasFilter = filter, hasFilter
}

// entrySpace is enough for an encoded entryinfo.Entry, unless its filter value is long.
const entrySpace = 512

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
