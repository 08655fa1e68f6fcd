package queue

import "encoding/binary"

// RangeReader reads parts of a stored batch, so that a queue's messages can be read without those of other queues.
type RangeReader interface {
	// Size returns the size of the batch.
	Size() int
	// ReadRange returns the bytes from offset from up to offset to, or further. They are immutable, and keep pinned bytes in memory.
	ReadRange(from, to int) (b []byte, pinned int, err error)
}

// maxGuessedBytes limits how much is read for a message whose size is not known yet. The distance to the next message is only a guess,
// because other sections can lie in between.
const maxGuessedBytes = 16 << 10

// partialBatch is like publishBatch, but reads only the bytes that it needs. After an error, all numbers read as zero.
type partialBatch struct {
	src     RangeReader
	start   int // offset of the publish batch in src; the offsets below and in the table are relative to it
	trailer int
	count   uint32
	err     error
}

func openPartial(src RangeReader) partialBatch {
	p := partialBatch{src: src}
	size := src.Size()
	if size < publishHead+12 {
		p.fail(malformed("size of a publish batch"))
	}
	head, _ := p.read(0, mixedHead)
	if isKind(head, kindMixed) {
		p.start = mixedHead + int(binary.LittleEndian.Uint32(head[2:]))
		size -= p.start
	} else if !isKind(head, kindPublish) {
		p.fail(malformed("kind of a publish batch"))
	}
	p.trailer = int(p.u32(size - 4))
	if p.trailer < publishHead || p.trailer > size-12 {
		p.fail(malformed("offset of the trailer"))
	}
	p.count = p.u32(p.trailer)
	if 4*int64(p.count) > int64(size-12-p.trailer) {
		p.fail(malformed("count of messages"))
	}
	return p
}

func (p *partialBatch) fail(err error) {
	if p.err == nil {
		p.err = err
	}
}

func (p *partialBatch) read(from, to int) (b []byte, pinned int) {
	if from < 0 || p.start+to > p.src.Size() {
		p.fail(malformed("offset beyond the batch"))
	}
	if p.err == nil {
		b, pinned, p.err = p.src.ReadRange(p.start+from, p.start+to)
	}
	return b, pinned
}

func (p *partialBatch) u32(at int) uint32 {
	b, _ := p.read(at, at+4)
	if p.err != nil {
		return 0
	}
	return binary.LittleEndian.Uint32(b)
}

// offset returns where a message starts. For the ordinal after the last message, it returns where the messages end.
func (p *partialBatch) offset(ordinal uint32) int {
	if ordinal >= p.count {
		return p.trailer
	}
	return int(p.u32(p.trailer + 4 + 4*int(ordinal)))
}

// guessEnd returns an offset that is probably the end of a message, or else just after its start.
func (p *partialBatch) guessEnd(ordinal uint32) int {
	start, next := p.offset(ordinal), p.offset(ordinal+1)
	if next <= start || next-start > maxGuessedBytes {
		return start + 1
	}
	return next
}

// message decodes a message into m. It reads at least up to the offset to, and returns all available bytes from the message's start.
func (p *partialBatch) message(ordinal uint32, to int, m *rawMessage) (b []byte, pinned int) {
	start := p.offset(ordinal)
	if ordinal >= p.count || start < publishHead || start >= p.trailer {
		p.fail(malformed("offset of a message"))
	}
	for to = max(to, start+1); ; to = start + len(b) + m.missing {
		b, pinned = p.read(start, min(to, p.trailer))
		if p.err != nil {
			return nil, 0
		}
		b, *m = b[:min(len(b), p.trailer-start)], rawMessage{}
		if m.parse(b) {
			return b, pinned
		}
		if m.missing == 0 || m.missing > p.trailer-start-len(b) {
			p.fail(malformed("message"))
		}
	}
}

func (p *partialBatch) firstRecord(ordinal uint32, records int) uint32 {
	return firstRecord(ordinal, records, p.offset)
}

// ReadPart is like Read, but reads only the parts of the batch that it needs. It sets the message's EntrySize.
func (r *MessageReader) ReadPart(src RangeReader, ordinal uint32) (Message, error) {
	p := openPartial(src)
	var raw rawMessage
	_, pinned := p.message(ordinal, p.guessEnd(ordinal), &raw)
	if records := raw.Extensions.records(); records > 0 {
		raw.SetPosition(uint16(ordinal - p.firstRecord(ordinal, records)))
	}
	if p.err != nil {
		return Message{}, p.err
	}
	raw.SetEntrySize(pinned)
	return r.withStrings(&raw), nil
}

// EncodedPart is like EncodedMessage, but reads only the parts of the batch that it needs.
func EncodedPart(src RangeReader, ordinal uint32) ([]byte, error) {
	p := openPartial(src)
	var raw rawMessage
	b, _ := p.message(ordinal, p.guessEnd(ordinal), &raw)
	if p.err != nil {
		return nil, p.err
	}
	return b[:raw.end:raw.end], nil
}

// maxChunkPartBytes limits a chunk from ReadChunkPart, so that it is not worth reading a large batch whole for it.
const maxChunkPartBytes = 1 << 20

// ReadChunkPart is like ReadChunk, but reads only the parts of the batch that it needs. The chunk keeps pinned bytes in memory.
func ReadChunkPart(src RangeReader, ordinal uint32, seq uint64, count uint32, maxBytes int) (chunk StreamChunk, pinned int, err error) {
	p := openPartial(src)
	start := p.offset(ordinal)
	var m rawMessage
	b, pinned := p.message(ordinal, min(p.guessEnd(ordinal+max(count, 1)-1), start+min(maxBytes, maxChunkPartBytes)), &m)
	first := p.firstRecord(ordinal, m.Ordinals())
	size, next := m.end, first+uint32(m.Ordinals())
	for p.err == nil && next-ordinal < count && next < p.count && p.offset(next) == start+size {
		if e, ok := findPlainEntry(b[size:]); ok && size+e.end <= maxBytes {
			size, next = size+e.end, next+1
			continue
		}
		m = rawMessage{}
		if !m.parse(b[size:]) || size+m.end > maxBytes {
			break // the next call reads this message, or reports that it is malformed
		}
		size, next = size+m.end, next+uint32(m.Ordinals())
	}
	if p.err != nil {
		return StreamChunk{}, 0, p.err
	}
	return StreamChunk{First: seq - uint64(ordinal-first), Count: next - first, Data: b[:size:size]}, pinned, nil
}
