package wirechunk

import (
	"encoding/binary"
	"math/bits"

	"github.com/warrenmq/warren/broker/queue/internal/entryinfo"
)

// prefix is the part of a stored message before the length of its body. Most messages of a chunk have the prefix of the one before, apart
// from the publishing IDs, so updating a prefix saves encoding or parsing each message.
type prefix struct {
	bytes        []byte
	id, previous int // offsets of the publishing IDs, or 0 without a publisher
}

// newPrefix encodes a prefix. It overwrites space if that is large enough.
func newPrefix(space []byte, l *Layout, e *entryinfo.Entry) (p prefix) {
	var buf [entrySpace]byte
	entry := e.Encode(buf[:])
	b := binary.AppendUvarint(append(space[:0], l.Head...), uint64(len(l.Before)+1+uvarintSize(uint64(len(entry)))+len(entry)+len(l.After)))
	b = appendBytes(append(append(b, l.Before...), EntryTag), entry)
	if e.HasPrevious && e.Records == 0 {
		p.previous = len(b) - uvarintSize(e.Previous)
		if e.Generation > 0 {
			p.previous -= uvarintSize(e.Generation)
		}
		p.id = p.previous - uvarintSize(e.ID)
	}
	p.bytes = append(append(b, l.After...), l.Tail...)
	return p
}

// advance follows envelope.advance, for a single message whose envelope was inherited. It returns false, and leaves the prefix invalid, if
// an ID needs another byte.
func (p *prefix) advance() bool {
	return p.id == 0 || (increment(p.bytes[p.id:]) && increment(p.bytes[p.previous:]))
}

// increment adds one to the varint at the start of b, unless that changes its size or may overflow it.
func increment(b []byte) bool {
	for i := range binary.MaxVarintLen64 - 1 {
		if b[i]&0x7f != 0x7f {
			b[i]++
			return true
		}
		if b[i] == 0x7f {
			break
		}
		b[i] = 0x80
	}
	return false
}

func uvarintSize(n uint64) int { return (bits.Len64(n|1) + 6) / 7 }
