package wirechunk

import (
	"bytes"
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue/internal/entryinfo"
)

// Encoder builds the wire form of one chunk. It refers to the arguments of Add until Finish.
type Encoder struct {
	Data    []byte
	Entries int

	envelopes []byte
	start     int // where the chunk's envelopes start
	next      envelope
	changedAt int // the entry of the latest change
	subBatch  bool
	steady    bool // the latest entry suggests that the next one has no change
}

// NewEncoder returns an encoder that appends to data and to envelopes.
func NewEncoder(data, envelopes []byte) Encoder {
	return Encoder{Data: data, envelopes: envelopes, start: len(envelopes), next: envelope{layout: Plain}}
}

// Add appends an entry. It returns false if the wire form cannot express the entry.
func (e *Encoder) Add(layout *Layout, entry *entryinfo.Entry, body []byte) bool {
	if entry.HasPosition || entry.Codec > maxCodec {
		return false
	}
	flags := e.changes(layout, entry)
	if flags != 0 {
		e.change(flags, layout, entry)
	}
	e.steady = entry.Records == 0 && (flags == 0 || e.Entries == 0)
	e.next.advance()
	if entry.Records > 0 {
		e.Data = binary.BigEndian.AppendUint16(append(e.Data, batchBit|entry.Codec<<4), entry.Records)
		e.Data, e.subBatch = binary.BigEndian.AppendUint32(e.Data, entry.Uncompressed), true
	}
	e.addBody(body)
	return true
}

// AddInherited is a shortcut for the stored messages that follow an Add. It adds at most limit of them, as long as they are single messages
// without a change, and returns their number and size. It may stop earlier.
func (e *Encoder) AddInherited(messages []byte, limit uint64) (count uint64, size int) {
	if !e.steady || limit == 0 {
		return 0, 0
	}
	var space [entrySpace]byte
	p := newPrefix(space[:], &e.next.layout, &e.next.entry)
	for valid := true; valid && count < limit && bytes.HasPrefix(messages[size:], p.bytes); valid = p.advance() {
		rest := messages[size+len(p.bytes):]
		length, n := binary.Uvarint(rest)
		if n != uvarintSize(length) || length > uint64(len(rest)-n) {
			break
		}
		e.addBody(rest[n : n+int(length)])
		e.next.advance()
		count, size = count+1, size+len(p.bytes)+n+int(length)
	}
	return count, size
}

func (e *Encoder) addBody(body []byte) {
	e.Data = append(binary.BigEndian.AppendUint32(e.Data, uint32(len(body))), body...)
	e.Entries++
}

func (e *Encoder) changes(layout *Layout, entry *entryinfo.Entry) (flags uint64) {
	old := &e.next.entry
	if entry.HasFilter != old.HasFilter || !bytes.Equal(entry.Filter, old.Filter) {
		flags |= newFilter
	}
	sameIDs := entry.ID == old.ID && entry.Previous == old.Previous && entry.HasPrevious == old.HasPrevious
	if !sameIDs || entry.Generation != old.Generation || !bytes.Equal(entry.Publisher, old.Publisher) {
		flags |= newPublisher
	}
	if !layout.equal(&e.next.layout) {
		flags |= newLayout
	}
	return flags
}

func (e *Encoder) change(flags uint64, layout *Layout, entry *entryinfo.Entry) {
	b := binary.AppendUvarint(e.envelopes, uint64(e.Entries-e.changedAt)<<flagBits|flags)
	if flags&newFilter != 0 {
		e.next.entry.Filter, e.next.entry.HasFilter = entry.Filter, entry.HasFilter
		if entry.HasFilter {
			b = append(binary.AppendUvarint(b, uint64(len(entry.Filter))+1), entry.Filter...)
		} else {
			b = append(b, 0)
		}
	}
	if flags&newPublisher != 0 {
		var space [entrySpace]byte
		publisher := publisherOf(entry)
		b = appendBytes(b, publisher.Encode(space[:]))
		e.next.setPublisher(entry)
	}
	if flags&newLayout != 0 {
		b = appendBytes(appendBytes(appendBytes(appendBytes(b, layout.Head), layout.Before), layout.After), layout.Tail)
		e.next.layout = *layout
	}
	e.envelopes, e.changedAt = b, e.Entries
}

// Finish returns the extended envelopes, given the size of the stored messages. It returns false if the chunk is empty or too large.
func (e *Encoder) Finish(messageBytes int) (envelopes []byte, ok bool) {
	if e.Entries == 0 || e.Entries > MaxEntries || messageBytes > MaxMessageBytes {
		return nil, false
	}
	value := uint64(messageBytes) << 1
	if e.subBatch {
		value |= 1
	}
	var space [binary.MaxVarintLen64]byte
	summary := binary.AppendUvarint(space[:0], value)
	b := append(e.envelopes, summary...)
	copy(b[e.start+len(summary):], b[e.start:])
	copy(b[e.start:], summary)
	return b, true
}
