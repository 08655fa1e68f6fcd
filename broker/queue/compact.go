package queue

import (
	"encoding/binary"
	"errors"
)

// CompactBatch compacts a batch, keeping only the messages with the given ordinals. The ordinals must be ascending. Kept messages retain
// their ordinals, and ReadMessage returns ErrMalformed for removed messages. The result serves only as message storage and cannot be
// applied. CompactBatch returns the batch unchanged if it has no messages or compaction would not shrink it. A sub-batch keeps all its
// ordinals as long as one of them is kept.
func CompactBatch(batch []byte, keep []uint32) []byte {
	p, err := openPublish(batch)
	if err != nil {
		return batch
	}
	count, bytes := 0, publishHead+3*4
	p.eachKept(keep, func(_, end uint32, encoded []byte) {
		count = int(end)
		bytes += len(encoded)
	})
	bytes += 4 * count
	if bytes >= len(batch) {
		return batch
	}
	compacted := append(make([]byte, 0, bytes), p.batch[:publishHead]...)
	offsets := make([]byte, 4*count) // offset 0 marks a removed message
	p.eachKept(keep, func(first, end uint32, encoded []byte) {
		for ordinal := first; ordinal < end; ordinal++ {
			binary.LittleEndian.PutUint32(offsets[4*int(ordinal):], uint32(len(compacted)))
		}
		compacted = append(compacted, encoded...)
	})
	trailer := uint32(len(compacted))
	compacted = binary.LittleEndian.AppendUint32(compacted, uint32(count))
	compacted = append(compacted, offsets...)
	compacted = binary.LittleEndian.AppendUint32(compacted, 0) // the section count is always 0 in a compacted batch
	return binary.LittleEndian.AppendUint32(compacted, trailer)
}

// eachKept calls f once for each stored message that has one of the given ordinals. The message has the ordinals [first, end).
func (p *publishBatch) eachKept(keep []uint32, f func(first, end uint32, encoded []byte)) {
	end := uint32(0)
	for _, ordinal := range keep {
		if ordinal < end {
			continue
		}
		m, err := p.message(ordinal)
		if err != nil { // dropping the message loses nothing, because it is already unreadable
			continue
		}
		first := p.firstRecord(ordinal, m.Ordinals())
		end = min(first+uint32(m.Ordinals()), uint32(p.count()))
		f(first, end, p.batch[p.offset(ordinal):m.end])
	}
}

// CountMessages returns the number of messages in a stored batch of the given size. It includes the messages that CompactBatch has removed
// before the last kept message. It reads only a few bytes, and does not validate the rest. readAt must fill its buffer or fail.
func CountMessages(size int64, readAt func(b []byte, offset int64) error) (int, error) {
	var head [mixedHead]byte
	var word [4]byte
	if size < publishHead+12 {
		return 0, malformed("size of a publish batch")
	}
	if err := errors.Join(readAt(head[:], 0), readAt(word[:], size-4)); err != nil {
		return 0, err
	}
	trailer := int64(binary.LittleEndian.Uint32(word[:]))
	if isKind(head[:], kindMixed) {
		trailer += mixedHead + int64(binary.LittleEndian.Uint32(head[2:])) // the publish batch follows the control batch
	} else if !isKind(head[:], kindPublish) {
		return 0, malformed("kind of a publish batch")
	}
	if trailer > size-12 {
		return 0, malformed("offset of the trailer")
	}
	err := readAt(word[:], trailer)
	return int(binary.LittleEndian.Uint32(word[:])), err
}

// CompactedOrdinals returns those of the given ordinals whose messages compaction (CompactBatch) has removed from the batch.
func CompactedOrdinals(batch []byte, ordinals []uint32) (out []uint32, err error) {
	p, err := openPublish(batch)
	if err != nil {
		return nil, err
	}
	for _, o := range ordinals {
		if int(o) >= p.count() || p.offset(o) == 0 {
			out = append(out, o)
		}
	}
	return out, nil
}
