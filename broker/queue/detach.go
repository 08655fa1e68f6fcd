package queue

import "math"

// A message that is read from a log points into its log entry, and keeps the whole entry in memory. Code that keeps a
// small message from a large entry must therefore copy the message.

// SetEntrySize records the size of the log entry that m points into.
func (m *Message) SetEntrySize(bytes int) { m.entryKiB = uint16(min(bytes>>10, math.MaxUint16)) }

// EntrySize returns the size that was passed to SetEntrySize, rounded down to whole KiB and capped at 64 MiB.
func (m *Message) EntrySize() int { return int(m.entryKiB) << 10 }

// Pins reports whether m points into a log entry that is more than twice as large as the given number of bytes.
func (m *Message) Pins(bytes int) bool { return int(m.entryKiB)<<9 > bytes }

// Detach copies the payload of m out of its log entry. It uses the start of space, or allocates if space is too short.
// It returns the unused rest of space.
func (m *Message) Detach(space []byte) (rest []byte) {
	if len(space) < m.PayloadSize() {
		space = make([]byte, m.PayloadSize())
	}
	move := func(part []byte) []byte {
		if part == nil {
			return nil
		}
		n := copy(space, part)
		part, space = space[:n:n], space[n:]
		return part
	}
	m.Properties, m.Extensions, m.Body, m.entryKiB = move(m.Properties), move(m.Extensions), move(m.Body), 0
	return space
}

// Unpin is like Detach, but copies m only if m is a small part of its log entry.
func (m *Message) Unpin() {
	if m.Pins(m.PayloadSize()) {
		m.Detach(nil)
	}
}

// RunAt describes the run that holds a message, without reading the log. It returns the number of the run's unsettled
// messages and their average body size. Both are 0 if the queue does not have the message. For a message in a segment, RunAt describes
// that segment.
func (q *Queue) RunAt(seq uint64) (messages, averageBytes int) {
	if s, ok := q.SegmentFrom(seq); ok && s.Next(seq) == seq {
		return int(s.Messages()), int(s.Bytes / s.Messages())
	}
	_, ok := q.Lookup(seq) // also moves q.read to the run
	if !ok {
		return 0, 0
	}
	r := &q.at(q.read.chunk).runs[q.read.run]
	return int(r.live), int(r.bytes / r.live)
}
