// Package tracking holds what a stream remembers of its named clients: the stored offsets of consumers, and the publishing IDs of
// publishers.
//
// Both tables are part of the replicated state machine in package queue, so they are deterministic, and a change to their limits or
// encoding requires a new cluster level. The package takes no locks.
package tracking

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// The limits for one stream.
const (
	MaxName       = 255    // in bytes
	MaxOffsets    = 10_000 // further names are refused
	MaxPublishers = 10_000 // a further publisher evicts the least recently used one
)

// The minimum encoded sizes.
const (
	leastNamedValue = 4 + 8
	leastPublisher  = 4 + 3 + 4 + 1
)

// NamedValue is a consumer's stored offset, or the highest publishing ID that is stored for a named publisher.
type NamedValue struct {
	Name  string
	Value uint64
}

// ValidName reports whether a stream accepts a consumer name or publisher reference.
func ValidName(name string) bool { return name != "" && len(name) <= MaxName }

// AppendName appends a u32 length and the name.
func AppendName(dst []byte, name string) []byte {
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(name))), name...)
}

// ReadName decodes the output of AppendName.
func ReadName(r *varint.Reader) string { return string(r.Take(uint64(r.Uint32()))) }

// AppendValues appends a u32 count, and each name with its value as u64.
func AppendValues(dst []byte, list []NamedValue) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, uint32(len(list)))
	for _, v := range list {
		dst = le.AppendUint64(AppendName(dst, v.Name), v.Value)
	}
	return dst
}

// ReadValues decodes the output of AppendValues.
func ReadValues(r *varint.Reader) []NamedValue {
	n := r.Count32(leastNamedValue)
	if n == 0 {
		return nil
	}
	list := make([]NamedValue, n)
	for i := range list {
		list[i] = NamedValue{Name: ReadName(r), Value: r.Uint64()}
	}
	return list
}

// Offsets holds the stored offsets by consumer name. It may be nil.
type Offsets map[string]uint64

// Store sets an offset. It refuses an invalid name, and a new name if the table is full.
func (o *Offsets) Store(offset NamedValue) (stored bool) {
	_, known := (*o)[offset.Name]
	if !ValidName(offset.Name) || (!known && len(*o) >= MaxOffsets) {
		return false
	}
	xmaps.Put(o, offset.Name, offset.Value)
	return true
}

// Sorted lists the offsets by name.
func (o *Offsets) Sorted() (list []NamedValue) {
	if len(*o) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(*o)) {
		list = append(list, NamedValue{name, (*o)[name]})
	}
	return list
}

// Restore decodes the output of AppendValues for the Sorted list into an empty table.
func (o *Offsets) Restore(r *varint.Reader) {
	previous := ""
	for _, offset := range ReadValues(r) {
		if !o.Store(offset) || offset.Name <= previous {
			r.Fail()
			return
		}
		previous = offset.Name
	}
}
