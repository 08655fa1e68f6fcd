package wirechunk

import (
	"encoding/binary"
	"math"

	"github.com/warrenmq/warren/broker/queue/internal/entryinfo"
	"github.com/warrenmq/warren/internal/varint"
)

// Summary returns the size of a chunk's stored messages, and whether an entry is a sub-batch. The size is 0 if it is malformed.
func Summary(envelopes []byte) (messageBytes int, subBatch bool) {
	value, n := binary.Uvarint(envelopes)
	if n <= 0 || value>>1 > MaxMessageBytes {
		return 0, false
	}
	return int(value >> 1), value&1 != 0
}

// changeReader iterates over the changes in a chunk's envelopes.
type changeReader struct {
	varint.Reader
	envelope
	at    uint64 // the entry of the next change, or math.MaxUint64 after the last one
	flags uint64 // of the next change
}

func (r *changeReader) start(envelopes []byte) {
	r.Reader, r.layout = varint.NewStrictReader(envelopes), Plain
	r.Uvarint() // the summary
	r.peek()
}

func (r *changeReader) peek() {
	if r.Len() == 0 {
		r.at = math.MaxUint64
		return
	}
	head := r.Uvarint()
	r.at, r.flags = r.at+min(head>>flagBits, MaxEntries), head&(1<<flagBits-1)
}

// apply makes the next change to the envelope.
func (r *changeReader) apply() {
	if r.flags&newFilter != 0 {
		r.entry.Filter, r.entry.HasFilter = nil, false
		if n := r.Uvarint(); n > 0 {
			r.entry.Filter, r.entry.HasFilter = r.Take(n-1), true
		}
	}
	if r.flags&newPublisher != 0 {
		var publisher entryinfo.Entry
		if !publisher.Parse(r.Bytes()) {
			r.Fail()
		}
		r.setPublisher(&publisher)
	}
	if r.flags&newLayout != 0 {
		r.layout = Layout{Head: r.Bytes(), Before: r.Bytes(), After: r.Bytes(), Tail: r.Bytes()}
	}
	r.peek()
}

// FirstPublisher returns the publisher reference of the first entry, or nil.
func FirstPublisher(envelopes []byte) []byte {
	var r changeReader
	if r.start(envelopes); r.at == 0 {
		r.apply()
	}
	return r.entry.Publisher
}

// AnyFilter reports whether match accepts the filter value of any entry, which is nil for an entry without one. It calls match once for
// consecutive entries with the same value. It returns true for malformed envelopes.
func AnyFilter(envelopes []byte, match func(value []byte) bool) bool {
	var r changeReader
	r.start(envelopes)
	if (r.at > 0 || r.flags&newFilter == 0) && match(nil) {
		return true
	}
	for r.at != math.MaxUint64 {
		changed := r.flags&newFilter != 0
		r.apply()
		if changed && match(r.entry.Filter) {
			return true
		}
	}
	return r.Failed()
}

// Decode fills dst, which must have the size that Summary returns, with a chunk's stored messages. It returns the number of their
// sequence numbers, or false if the chunk is malformed.
func Decode(dst, data, envelopes []byte, entries int) (records uint64, ok bool) {
	var r changeReader
	r.start(envelopes)
	var space [entrySpace]byte
	var p prefix
	valid := false // whether p can advance
	out := dst[:0:len(dst)]
	for i := range uint64(entries) {
		inherited := r.at != i
		if !inherited {
			r.apply()
		}
		switch {
		case len(data) >= batchHeader && data[0]&batchBit != 0:
			entry := r.entry
			entry.Codec, entry.Records = data[0]>>4&maxCodec, binary.BigEndian.Uint16(data[1:])
			entry.Uncompressed, data = binary.BigEndian.Uint32(data[3:]), data[batchHeader:]
			p, valid, records = newPrefix(space[:], &r.layout, &entry), false, records+uint64(entry.Records)
		case inherited && valid && p.advance():
			records++
		default:
			p, valid, records = newPrefix(space[:], &r.layout, &r.entry), inherited, records+1
		}
		r.advance()
		if len(data) < lengthBytes || uint64(binary.BigEndian.Uint32(data)) > uint64(len(data)-lengthBytes) {
			return 0, false
		}
		end := lengthBytes + int(binary.BigEndian.Uint32(data))
		out, data = appendBytes(append(out, p.bytes...), data[lengthBytes:end]), data[end:]
		if len(out) > len(dst) {
			return 0, false
		}
	}
	return records, len(out) == len(dst) && len(data) == 0 && r.at == math.MaxUint64 && !r.Failed()
}
