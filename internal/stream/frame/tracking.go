package frame

import (
	"encoding/binary"
	"fmt"
)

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
