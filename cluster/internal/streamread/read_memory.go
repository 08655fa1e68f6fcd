package streamread

import "github.com/warrenmq/warren/broker/queue"

// readMemory replaces a buffer's Reserve during a read. It distinguishes the caller's errors from those of a replica. It also lets an
// attempt use memory that was reserved in advance, or by an attempt that has failed.
type readMemory struct {
	bound, caller func(int) error // the method reserve, bound once to avoid allocations, and the function that it replaces
	reserved      int             // bytes that the caller has granted
	used          int             // the part of reserved that the current attempt uses
	err           error           // the caller's refusal
}

// begin starts a read into a buffer. The caller must call end afterward.
func (m *readMemory) begin(into *queue.StreamBuffer) {
	if m.bound == nil {
		m.bound = m.reserve
	}
	*m = readMemory{bound: m.bound, caller: into.Reserve}
	into.Reserve = m.bound
}

func (m *readMemory) end(into *queue.StreamBuffer) { into.Reserve = m.caller }

func (m *readMemory) reserve(bytes int) error {
	m.used += bytes
	return m.reserveTotal(m.used)
}

// reserveTotal makes sure that the caller has granted at least the given number of bytes.
func (m *readMemory) reserveTotal(bytes int) error {
	if bytes > m.reserved && m.caller != nil && m.err == nil {
		m.err = m.caller(bytes - m.reserved)
		m.reserved = bytes
	}
	return m.err
}
