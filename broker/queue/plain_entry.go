package queue

// plainEntry locates the parts of the most common encoded message in a stream: a single message of the stream protocol, with no other
// extension and a body below 16 KiB. Replay decodes every message twice, and the general decoder would be most of its cost.
//
// The layout is the flags, the length of the extensions, the tag, the length of the value, the value, an empty exchange, an empty routing
// key, two bytes of properties with their length, and the body with its length.
type plainEntry struct{ extensionsEnd, bodyStart, end int }

const plainValueStart = 4

// findPlainEntry reports false for any other message at the start of b, and for a truncated one.
func findPlainEntry(b []byte) (e plainEntry, ok bool) {
	if len(b) <= plainValueStart || b[0] != hasExtensions || b[2] != byte(ExtensionStreamEntry) || b[plainValueStart]&entryIsBatch != 0 {
		return e, false
	}
	at := plainValueStart + int(b[3])
	if b[1] >= 0x80 || b[3] == 0 || 2+int(b[1]) != at || len(b) < at+6 || b[at] != 0 || b[at+1] != 0 || b[at+2] != 2 {
		return e, false
	}
	size, start := int(b[at+5]), at+6
	if size >= 0x80 {
		if len(b) == start || b[start] == 0 || b[start] >= 0x80 {
			return e, false
		}
		size, start = size&0x7f|int(b[start])<<7, start+1
	}
	return plainEntry{at, start, start + size}, start+size <= len(b)
}

// isPlainEntry reports whether a message of the batch is a plainEntry.
func (p *publishBatch) isPlainEntry(ordinal uint32) (plain bool) {
	if offset := p.offset(ordinal); offset >= publishHead && offset <= p.trailer {
		_, plain = findPlainEntry(p.batch[offset:p.trailer])
	}
	return plain
}

// decode gives m the same value as rawMessage.parse would.
func (e plainEntry) decode(b []byte, m *rawMessage) {
	at := e.extensionsEnd
	m.flags, m.TTL, m.end = hasExtensions, NoTTL, e.end
	m.Extensions, m.Properties, m.Body = b[2:at:at], b[at+3:at+5:at+5], b[e.bodyStart:e.end:e.end]
}

// value returns the value of ExtensionStreamEntry.
func (e plainEntry) value(b []byte) []byte { return b[plainValueStart:e.extensionsEnd:e.extensionsEnd] }
