package frame

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
)

// MaxChunkEntries is the most entries that a chunk can have.
const MaxChunkEntries = math.MaxUint16

// MaxDeliverHeader is the length of a Deliver frame of version 2 without its entries.
const MaxDeliverHeader = SizeBytes + 4 + 1 + 8 + chunkHeaderBytes

const (
	chunkHeaderBytes = 48
	chunkMagic       = 0x50
	// chunkEpoch stands for the epoch of RabbitMQ's stream writer, which clients ignore.
	chunkEpoch = 1
)

// Deliver carries one chunk: entries with consecutive offsets. A sub-batch has one offset per record.
type Deliver struct {
	Version      uint16
	Subscription uint8
	Committed    uint64 // version 2 only: the first offset of the stream's last committed chunk

	Type      uint8 // ChunkMessages, unless the chunk holds tracking data
	Entries   uint16
	Records   uint32
	Timestamp int64 // Unix milliseconds
	First     uint64
	Data      []byte // the entries; see Entry.Cut
	Trailer   []byte // see Tracking; it is never encoded
	// TrailerBytes is the length that the header announces. RabbitMQ announces a stored trailer even if it does not send it.
	TrailerBytes uint32
}

// TrailerBytesOf returns the length of the trailer that RabbitMQ stores with a chunk of one publisher.
func TrailerBytesOf(reference []byte) uint32 {
	if len(reference) == 0 {
		return 0
	}
	return uint32(2 + len(reference) + 8) // see Tracking
}

func (*Deliver) Key() Key { return KeyDeliver }

// fields verifies the checksum when it decodes.
func (m *Deliver) fields(c *coder) {
	if !c.decoding {
		c.b = append(m.appendFields(c.b, len(m.Data), crc32.ChecksumIEEE(m.Data)), m.Data...)
		return
	}
	number(c, &m.Subscription)
	if m.Version == 2 {
		number(c, &m.Committed)
	}
	h := c.take(chunkHeaderBytes)
	if c.bad {
		return
	}
	be := binary.BigEndian
	m.Type, m.Entries, m.Records, m.Timestamp, m.First = h[1], be.Uint16(h[2:]), be.Uint32(h[4:]), int64(be.Uint64(h[8:])), be.Uint64(h[24:])
	m.Data, m.TrailerBytes = c.take(uint64(be.Uint32(h[36:]))), be.Uint32(h[40:])
	c.bad = c.bad || h[0]>>4 != chunkMagic>>4 || crc32.ChecksumIEEE(m.Data) != be.Uint32(h[32:])
	if len(c.b) > 0 {
		rest(c, &m.Trailer)
	}
}

// appendFields appends the fields between the frame's version and the entries.
func (m *Deliver) appendFields(b []byte, dataBytes int, crc uint32) []byte {
	be := binary.BigEndian
	b = append(b, m.Subscription)
	if m.Version == 2 {
		b = be.AppendUint64(b, m.Committed)
	}
	b = be.AppendUint32(be.AppendUint16(append(b, chunkMagic, m.Type), m.Entries), m.Records)
	b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, uint64(m.Timestamp)), chunkEpoch), m.First)
	b = be.AppendUint32(be.AppendUint32(b, crc), uint32(dataBytes))
	return be.AppendUint32(be.AppendUint32(b, m.TrailerBytes), 0) // no Bloom filter, and three reserved bytes
}

// HeaderBytes returns the length of the frame without its entries.
func (m *Deliver) HeaderBytes() int {
	if m.Version == 2 {
		return MaxDeliverHeader
	}
	return MaxDeliverHeader - 8
}

// Begin appends space for the frame's header. The caller appends the entries and calls Finish, so that the entries are copied only once.
func (m *Deliver) Begin(dst []byte) []byte { return append(dst, make([]byte, m.HeaderBytes())...) }

// Finish fills in the header of a frame that was started with Begin. It ignores m.Data.
func (m *Deliver) Finish(frame []byte) {
	data := frame[m.HeaderBytes():]
	m.AppendHeader(frame[:0], len(data), crc32.ChecksumIEEE(data))
}

// AppendHeader appends the frame up to its entries, given their size and their CRC-32. It ignores m.Data.
func (m *Deliver) AppendHeader(dst []byte, dataBytes int, crc uint32) []byte {
	start := len(dst)
	dst = m.appendFields(begin(dst, KeyDeliver, m.Version), dataBytes, crc)
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-SizeBytes+dataBytes))
	return dst
}

// The types of chunks. RabbitMQ delivers tracking data only to a subscription with the property chunk_selector=all. A chunk of tracking
// data uses up one offset.
const (
	ChunkMessages = iota
	ChunkTrackingDelta
	ChunkTrackingSnapshot
)

// TrackingKind is the meaning of a tracked value.
type TrackingKind uint8

// The kinds of tracked values. The stream protocol cannot store or query a timestamp.
const (
	TrackedSequence TrackingKind = iota // a named publisher's highest publishing ID
	TrackedOffset                       // a consumer's stored offset
	TrackedTimestamp
)

// Tracking calls visit for each value that the chunk records, in its trailer or as its only entry.
func (m *Deliver) Tracking(visit func(kind TrackingKind, name string, value uint64)) error {
	data := m.Trailer
	if m.Type != ChunkMessages {
		var entry Entry
		rest, ok := entry.Cut(m.Data)
		if !ok || len(rest) > 0 || m.Type > ChunkTrackingSnapshot {
			return fmt.Errorf("%w: chunk of type %d at offset %d", ErrMalformed, m.Type, m.First)
		}
		data = entry.Data
	}
	for c := (coder{b: data, decoding: true}); len(c.b) > 0; {
		var kind TrackingKind
		var length uint8
		number(&c, &kind)
		number(&c, &length)
		name := c.take(uint64(length))
		if kind == TrackedSequence && m.Type == ChunkTrackingSnapshot {
			c.take(8) // the chunk that had the publisher's last entry
		}
		value := c.take(8)
		if c.bad || kind > TrackedTimestamp {
			return fmt.Errorf("%w: tracking data at offset %d", ErrMalformed, m.First)
		}
		visit(kind, string(name), binary.BigEndian.Uint64(value))
	}
	return nil
}
