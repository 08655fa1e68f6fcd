package queue

import (
	"errors"
	"fmt"
	"sort"

	"github.com/warrenmq/warren/broker/queue/internal/entryinfo"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// ExtensionStreamEntry marks a message that was published with the stream protocol, and requires level 4. The message's Body holds the
// entry's bytes exactly as they were published. The value is an encoded StreamEntry.
const ExtensionStreamEntry ExtensionTag = 10

// MaxStreamName is the maximum length, in bytes, of a publisher's reference and of a consumer's name.
const MaxStreamName = tracking.MaxName

// StreamEntry describes one entry of the stream protocol: a single message, or a sub-batch of messages. It has the entry's filter value,
// its publisher and publishing ID, and the number of records of a sub-batch.
type StreamEntry entryinfo.Entry

// AppendTo adds the entry to a message's extensions.
func (e *StreamEntry) AppendTo(dst Extensions) Extensions {
	var buf [MaxStreamName + 139]byte // so that the longest reference causes no allocation
	return dst.Append(ExtensionStreamEntry, (*entryinfo.Entry)(e).Encode(buf[:]))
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

func (e *StreamEntry) parse(value []byte) bool { return (*entryinfo.Entry)(e).Parse(value) }

// plainEntry locates the parts of the most common encoded message in a stream: a single message of the stream protocol, with no other
// extension and a body below 16 KiB. Replay decodes every message twice, and the general decoder would be most of its cost.
//
// The layout is the flags, the length of the extensions, the tag, the length of the value, the value, an empty exchange, an empty routing
// key, two bytes of properties with their length, and the body with its length.
type plainEntry struct{ extensionsEnd, bodyStart, end int }

const plainValueStart = 4

// findPlainEntry reports false for any other message at the start of b, and for a truncated one.
func findPlainEntry(b []byte) (e plainEntry, ok bool) {
	if len(b) <= plainValueStart || b[0] != hasExtensions || b[2] != byte(ExtensionStreamEntry) || b[plainValueStart]&entryinfo.IsBatch != 0 {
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

// A sub-batch is a stream entry with StreamEntry.Records set. A publish batch stores it once, and gives it one ordinal per record. These
// ordinals are consecutive, belong to one section and have the same offset, so each record gets its own sequence number.

var errSubBatchCopy = errors.New("a sub-batch cannot be copied record by record")

// records returns the number of records of the sub-batch that e describes, or 0 for any other message.
func (e Extensions) records() int {
	if len(e) == 0 || e.entryFlags()&entryinfo.IsBatch == 0 {
		return 0
	}
	var entry StreamEntry
	e.StreamEntry(&entry)
	return int(entry.Records)
}

// IsSubBatch reports whether m is a sub-batch of the stream protocol.
func (m *Message) IsSubBatch() bool { return m.Extensions.records() > 0 }

// Ordinals returns the number of ordinals and sequence numbers that m takes: 1, or the number of records of a sub-batch.
func (m *Message) Ordinals() int {
	if len(m.Extensions) == 0 {
		return 1
	}
	return max(m.Extensions.records(), 1)
}

// SetPosition makes a sub-batch stand for one of its records. It replaces m.Extensions with a copy, and does nothing to other messages.
func (m *Message) SetPosition(position uint16) {
	m.Extensions = m.Extensions.withPosition(position, true)
}

// ClearPosition undoes SetPosition, so that the whole sub-batch can be stored again.
func (m *Message) ClearPosition() { m.Extensions = m.Extensions.withPosition(0, false) }

func (e Extensions) withPosition(position uint16, set bool) Extensions {
	var entry StreamEntry
	if !e.StreamEntry(&entry) || entry.Records == 0 {
		return e
	}
	entry.Position, entry.HasPosition = position, set
	out := make(Extensions, 0, len(e)+4)
	for r := newReader(e); r.Len() > 0; {
		tag, value := r.extension()
		if tag == ExtensionStreamEntry {
			out = entry.AppendTo(out)
		} else {
			out = out.Append(tag, value)
		}
	}
	return out
}

// ValidateFor is like Validate, and also checks that m can be stored in the given queues.
func (m *Message) ValidateFor(to []ID) error {
	if len(to) > 1 && m.IsSubBatch() {
		return fmt.Errorf("a sub-batch must be published to one stream, not to %d queues", len(to))
	}
	return m.Validate()
}

// validateStreamEntry checks the stream entry in e, if there is one. The argument says whether the message has a stamp or duplicate check.
func (e Extensions) validateStreamEntry(deduplicated bool) error {
	value, ok := e.Get(ExtensionStreamEntry)
	if !ok {
		return nil
	}
	var entry StreamEntry
	switch {
	case !entry.parse(value):
		return errors.New("invalid stream entry: the extension is malformed")
	case entry.HasPosition:
		return errors.New("invalid stream entry: a record must be extracted from its sub-batch before it is published")
	case entry.Records > 0 && (deduplicated || e.dueTag() != 0): // these are applied per ordinal, which would split the sub-batch
		return errors.New("invalid stream entry: a sub-batch cannot have a deduplication stamp, a duplicate check or a delivery time")
	}
	return nil
}

// repeatsOffset reports whether two consecutive ordinals of a section refer to the same message.
func (p *publishBatch) repeatsOffset(s *Section) bool {
	for ordinal := s.First + 1; ordinal < s.First+s.Count; ordinal++ {
		if p.offset(ordinal) == p.offset(ordinal-1) {
			return true
		}
	}
	return false
}

// firstRecord returns the first ordinal of the message that has the given ordinal and number of records.
func firstRecord(ordinal uint32, records int, offset func(ordinal uint32) int) uint32 {
	lowest := ordinal - min(ordinal, uint32(records-1))
	return lowest + uint32(sort.Search(int(ordinal-lowest), func(i int) bool { return offset(lowest+uint32(i)) == offset(ordinal) }))
}

func (p *publishBatch) firstRecord(ordinal uint32, records int) uint32 {
	return firstRecord(ordinal, records, p.offset)
}

// verifyOrdinals checks the ordinals of m, which start at first, and returns their number.
func (p *publishBatch) verifyOrdinals(s *Section, first uint32, m *rawMessage) (uint32, error) {
	if len(m.Extensions) == 0 {
		return 1, nil
	}
	if err := m.Extensions.validateStreamEntry(m.stamp != nil || m.check != nil); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	records := uint32(m.Extensions.records())
	if records > s.First+s.Count-first || (records > 0 && len(s.Queues) > 1) {
		return 0, malformed("section of a sub-batch")
	}
	for i := uint32(1); i < records; i++ {
		if p.offset(first+i) != p.offset(first) {
			return 0, malformed("ordinals of a sub-batch")
		}
	}
	return max(records, 1), nil
}

// ReadChunk returns a prefix of the count messages that start at the given ordinal, as a chunk whose first message has the sequence number
// seq. The chunk starts earlier if the ordinal is inside a sub-batch. It has at least one entry, and more only up to maxBytes. Its data
// points into batch, and its time is not set.
func ReadChunk(batch []byte, ordinal uint32, seq uint64, count uint32, maxBytes int) (StreamChunk, error) {
	p, err := openPublish(batch)
	if err != nil {
		return StreamChunk{}, err
	}
	m, err := p.message(ordinal)
	if err != nil {
		return StreamChunk{}, err
	}
	first := p.firstRecord(ordinal, m.Ordinals())
	start, end, next := p.offset(ordinal), m.end, first+uint32(m.Ordinals())
	for next-ordinal < count && int(next) < p.count() && p.offset(next) == end {
		if e, ok := findPlainEntry(p.batch[end:p.trailer]); ok && end+e.end-start <= maxBytes {
			end, next = end+e.end, next+1
			continue
		}
		m, err = p.message(next)
		if err != nil {
			return StreamChunk{}, err
		}
		if m.end-start > maxBytes {
			break
		}
		end, next = m.end, next+uint32(m.Ordinals())
	}
	return StreamChunk{First: seq - uint64(ordinal-first), Count: next - first, Data: p.batch[start:end:end]}, nil
}
