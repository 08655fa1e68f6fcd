package queue

import "encoding/binary"

// Thin compacts a batch to the messages whose ordinals are in keep, which must be ascending. ReadMessage reads
// them under the same ordinals, and returns ErrMalformed for the others. The result only stores message bodies in
// the log: it cannot be applied, and never needs to be. Thin returns batch itself if the result would not be
// shorter or if batch holds no messages.
func Thin(batch []byte, keep []uint32) []byte {
	p, err := openPublish(batch)
	if err != nil {
		return batch
	}
	count, bytes := 0, publishHead+3*4
	for _, ordinal := range keep {
		m, err := p.message(ordinal)
		if err != nil { // the message is unreadable in the original batch too
			continue
		}
		count = int(ordinal) + 1
		bytes += m.end - p.offset(ordinal)
	}
	bytes += 4 * count
	if bytes >= len(batch) {
		return batch
	}
	compacted := append(make([]byte, 0, bytes), p.batch[:publishHead]...)
	offsets := make([]byte, 4*count) // offset 0 marks a removed message
	for _, ordinal := range keep {
		if m, err := p.message(ordinal); err == nil {
			binary.LittleEndian.PutUint32(offsets[4*int(ordinal):], uint32(len(compacted)))
			compacted = append(compacted, p.batch[p.offset(ordinal):m.end]...)
		}
	}
	trailer := uint32(len(compacted))
	compacted = binary.LittleEndian.AppendUint32(compacted, uint32(count))
	compacted = append(compacted, offsets...)
	compacted = binary.LittleEndian.AppendUint32(compacted, 0) // section count: a compacted batch has none
	return binary.LittleEndian.AppendUint32(compacted, trailer)
}

// Thinned returns the subset of ordinals whose messages Thin has removed from batch.
func Thinned(batch []byte, ordinals []uint32) (out []uint32, err error) {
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
