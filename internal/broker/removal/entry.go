package removal

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// The limits of one entry.
const (
	MaxHeaderBytes = 1024 // names and values together
	MaxHeaders     = 64

	maxIDBytes    = 256 // longer IDs and routing keys are shortened
	maxValueBytes = 128 // longer header values are shortened
)

// An entry is stored as bytes, so that its size is known and the garbage collector does not scan it:
//
//	time u64, message key u64, then as fields: message ID, correlation ID, queue, unrouted by, action, reason, dead-letter exchange,
//	outcome, exchange, routing key, headers; then truncated u8
//
// A field is a u16 length and that many bytes. The headers are a sequence of fields: a name, its value, the next name and so on.
const (
	fieldMessageID = iota
	fieldCorrelationID
	fieldQueue
	fieldUnroutedBy
	fieldAction
	fieldReason
	fieldDeadLetterExchange
	fieldOutcome
	fieldExchange
	fieldRoutingKey
	fieldHeaders
	fieldCount
)

// entryBuffer is large enough for most entries.
type entryBuffer [2048]byte

// appendEntry encodes the removal of m. The key is the same in all entries about one stored message of one queue.
func appendEntry(dst []byte, at time.Time, key uint64, c *Cause, m *queue.Message) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(at.UnixNano()))
	dst = binary.LittleEndian.AppendUint64(dst, key)
	var buffer textBuffer
	messageID, correlationID := idsOf(m)
	for _, id := range [...]value{messageID, correlationID} {
		text, _ := id.text(buffer[:0])
		dst = appendShortened(dst, text, maxIDBytes)
	}
	for _, text := range [...]string{c.Queue, c.UnroutedBy, string(c.Action), c.Reason, c.DeadLetterExchange, c.Outcome, m.Exchange, m.RoutingKey} {
		dst = appendShortened(dst, []byte(text), maxIDBytes)
	}
	return appendHeaders(dst, m)
}

// appendHeaders appends the headers field and the truncated flag.
func appendHeaders(dst []byte, m *queue.Message) []byte {
	var (
		table     [MaxHeaderBytes]byte
		size      int
		seen      int
		truncated byte
	)
	eachHeader(m, func(name []byte, v value) bool {
		seen++
		if seen > MaxHeaders {
			truncated = 1
			return false
		}
		var buffer textBuffer
		text, ok := v.text(buffer[:0])
		switch {
		case !ok:
		case size+2+len(name)+2+min(len(text), maxValueBytes) > len(table):
			truncated = 1
		default:
			size = len(appendShortened(appendField(table[:size], name), text, maxValueBytes))
		}
		return true
	})
	return append(appendField(dst, table[:size]), truncated)
}

func appendField(dst, text []byte) []byte {
	return append(binary.LittleEndian.AppendUint16(dst, uint16(len(text))), text...)
}

// appendShortened appends a field of at most limit bytes. It replaces the end of a longer text with a checksum of the whole text.
func appendShortened(dst, text []byte, limit int) []byte {
	if len(text) <= limit {
		return appendField(dst, text)
	}
	const suffixBytes = len("...") + 2*crc32.Size
	end := limit - suffixBytes
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	var sum [crc32.Size]byte
	binary.BigEndian.PutUint32(sum[:], crc32.ChecksumIEEE(bytes.Clone(text))) // without the copy, every caller's text would escape to the heap
	dst = append(binary.LittleEndian.AppendUint16(dst, uint16(end+suffixBytes)), text[:end]...)
	return hex.AppendEncode(append(dst, "..."...), sum[:])
}

func cutField(b []byte) (field, rest []byte) {
	end := 2 + int(binary.LittleEndian.Uint16(b))
	return b[2:end], b[end:]
}

// storedEntry is an entry whose fields point into a chunk.
type storedEntry struct {
	at        int64
	key       uint64
	fields    [fieldCount][]byte
	truncated bool
}

// read reads the first entry of b, which appendEntry wrote, and returns the remaining entries.
func (e *storedEntry) read(b []byte) (rest []byte) {
	e.at, e.key = int64(binary.LittleEndian.Uint64(b)), binary.LittleEndian.Uint64(b[8:])
	b = b[16:]
	for i := range e.fields {
		e.fields[i], b = cutField(b)
	}
	e.truncated = b[0] != 0
	return b[1:]
}

func (e *storedEntry) headers(yield func(name, text []byte) bool) {
	for rest := e.fields[fieldHeaders]; len(rest) > 0; {
		var name, text []byte
		name, rest = cutField(rest)
		text, rest = cutField(rest)
		if !yield(name, text) {
			return
		}
	}
}

func (e *storedEntry) decode(vhost string) Entry {
	text := func(field int) string { return string(e.fields[field]) }
	entry := Entry{
		VHost: vhost, Time: time.Unix(0, e.at).UTC(),
		Cause: Cause{
			Queue: text(fieldQueue), UnroutedBy: text(fieldUnroutedBy), Action: Action(text(fieldAction)), Reason: text(fieldReason),
			DeadLetterExchange: text(fieldDeadLetterExchange), Outcome: text(fieldOutcome),
		},
		Identity: Identity{
			MessageID: text(fieldMessageID), CorrelationID: text(fieldCorrelationID), Exchange: text(fieldExchange), RoutingKey: text(fieldRoutingKey),
			HeadersTruncated: e.truncated,
		},
	}
	for name, value := range e.headers {
		if _, repeated := entry.Headers[string(name)]; !repeated {
			xmaps.Put(&entry.Headers, string(name), string(value))
		}
	}
	return entry
}

// Identify returns the parts of m that the record would keep.
func Identify(m *queue.Message) Identity {
	var e storedEntry
	e.read(appendEntry(nil, time.Time{}, 0, &Cause{}, m))
	return e.decode("").Identity
}
