package frame

import (
	"encoding/binary"
	"fmt"
	"math"
)

const (
	batchBit          = 0x80
	batchHeaderBytes  = 11
	simpleHeaderBytes = 4
	noFilter          = math.MaxUint16
)

// Entry is one message, or a sub-batch of messages. Publish and Deliver carry entries.
type Entry struct {
	Data []byte // the message, or the sub-batch as it was compressed

	Batch        bool
	Codec        uint8 // 0 to 4: none, gzip, snappy, lz4, zstd
	Records      uint16
	Uncompressed uint32
}

// AppendTo appends the entry with its header.
func (e *Entry) AppendTo(dst []byte) []byte {
	if e.Batch {
		dst = binary.BigEndian.AppendUint16(append(dst, batchBit|e.Codec<<4), e.Records)
		dst = binary.BigEndian.AppendUint32(dst, e.Uncompressed)
	}
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(e.Data))), e.Data...)
}

// Cut decodes the entry at the start of b and returns the remaining bytes. It reports false if the entry is truncated.
func (e *Entry) Cut(b []byte) (rest []byte, ok bool) {
	*e = Entry{}
	if len(b) >= batchHeaderBytes && b[0]&batchBit != 0 {
		e.Batch, e.Codec = true, b[0]>>4&7
		e.Records, e.Uncompressed = binary.BigEndian.Uint16(b[1:]), binary.BigEndian.Uint32(b[3:])
		b = b[batchHeaderBytes-simpleHeaderBytes:]
	}
	if len(b) < simpleHeaderBytes {
		return nil, false
	}
	size, b := binary.BigEndian.Uint32(b), b[simpleHeaderBytes:]
	if uint64(size) > uint64(len(b)) {
		return nil, false
	}
	e.Data = b[:size:size]
	return b[size:], true
}

// PublishHeaderBytes is the length of a Publish payload without its entries.
const PublishHeaderBytes = 9

// Publish carries the entries of one publisher. Version 2 adds a filter value to each entry.
type Publish struct {
	Version   uint16
	Publisher uint8
	Count     uint32 // as announced by the client; like RabbitMQ, Next ignores it
	Entries   []byte
}

// PublishEntry is an entry of a Publish frame.
type PublishEntry struct {
	ID        uint64
	Filter    []byte // at most MaxString bytes
	HasFilter bool
	Entry
}

func (*Publish) Key() Key { return KeyPublish }

func (m *Publish) fields(c *coder) {
	number(c, &m.Publisher)
	number(c, &m.Count)
	rest(c, &m.Entries)
	if c.decoding && !m.intact() {
		c.bad = true
	}
}

// Parse is like the function Parse, for a payload with KeyPublish. It does not allocate.
func (m *Publish) Parse(payload []byte) error {
	if len(payload) < PublishHeaderBytes {
		return fmt.Errorf("%w: Publish of %d bytes", ErrMalformed, len(payload))
	}
	*m = Publish{Version: binary.BigEndian.Uint16(payload[2:]), Publisher: payload[4], Count: binary.BigEndian.Uint32(payload[5:])}
	m.Entries = payload[PublishHeaderBytes:]
	if m.Version != 1 && m.Version != 2 {
		return fmt.Errorf("%w: Publish version %d", ErrUnknown, m.Version)
	}
	if !m.intact() {
		return fmt.Errorf("%w: Publish with a truncated entry", ErrMalformed)
	}
	return nil
}

func (m Publish) intact() bool {
	var e PublishEntry
	for m.Next(&e) {
	}
	return len(m.Entries) == 0
}

// Measure is for Entries that have arrived in part. It returns the total size of the complete entries, and the size of the next entry. If
// that entry's header is incomplete too, next is a lower bound, which exceeds the bytes that have arrived of it.
func (m Publish) Measure() (complete int, next int64) {
	complete = len(m.Entries)
	var e PublishEntry
	for m.Next(&e) {
	}
	b, header := m.Entries, 8
	if m.Version == 2 {
		header += 2
		if len(b) >= header && binary.BigEndian.Uint16(b[8:]) != noFilter {
			header += int(binary.BigEndian.Uint16(b[8:]))
		}
	}
	if len(b) > header && b[header]&batchBit != 0 {
		header += batchHeaderBytes
	} else {
		header += simpleHeaderBytes
	}
	next = int64(header)
	if len(b) >= header {
		next += int64(binary.BigEndian.Uint32(b[header-simpleHeaderBytes:]))
	}
	return complete - len(b), next
}

// Next removes the first entry from m.Entries and decodes it. It reports false if there is no complete entry.
func (m *Publish) Next(e *PublishEntry) bool {
	b := m.Entries
	if len(b) < 8+simpleHeaderBytes {
		return false
	}
	e.ID, e.Filter, e.HasFilter, b = binary.BigEndian.Uint64(b), nil, false, b[8:]
	if m.Version == 2 {
		size := int(binary.BigEndian.Uint16(b))
		b = b[2:]
		if size != noFilter {
			if size > len(b) {
				return false
			}
			e.Filter, e.HasFilter, b = b[:size:size], true, b[size:]
		}
	}
	b, ok := e.Cut(b)
	if ok {
		m.Entries = b
	}
	return ok
}

// Add appends an entry. Version 1 omits its filter value.
func (m *Publish) Add(e *PublishEntry) {
	b := binary.BigEndian.AppendUint64(m.Entries, e.ID)
	switch {
	case m.Version == 2 && e.HasFilter:
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(e.Filter))), e.Filter...)
	case m.Version == 2:
		b = binary.BigEndian.AppendUint16(b, noFilter)
	}
	m.Entries = e.AppendTo(b)
	m.Count++
}
