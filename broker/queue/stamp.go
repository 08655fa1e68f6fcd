package queue

import "encoding/binary"

// ProducerID identifies a producer that numbers its messages. A producer that restarts its numbering needs a new ID.
type ProducerID [16]byte

// A Stamp makes a publish idempotent. Each queue stores at most one message per Producer and Number, and confirms duplicates as successful.
// A queue does not record the stamp of a rejected message, so a retry is stored by exactly the queues that still lack the message. Numbers
// may have gaps and arrive in any order.
type Stamp struct {
	Producer ProducerID
	Number   uint64
	// Floor is the lowest number that the producer may still publish. It must not exceed Number. The queue stops tracking
	// lower numbers and treats them all as duplicates.
	Floor uint64
}

// maxStampBytes is the maximum encoded size of a stamp in a message's extensions.
const maxStampBytes = 2 + len(ProducerID{}) + 2*binary.MaxVarintLen64

// appendExtension appends the stamp as a tagged value: producer, floor uv, number minus floor uv.
func (s *Stamp) appendExtension(dst Extensions) Extensions {
	var buf [maxStampBytes]byte
	value := binary.AppendUvarint(append(buf[:0], s.Producer[:]...), s.Floor)
	return dst.Append(extensionStamp, binary.AppendUvarint(value, s.Number-s.Floor))
}

// parseStamp decodes the value that appendExtension wrote.
func parseStamp(value []byte) (s Stamp, ok bool) {
	r := reader{b: value}
	copy(s.Producer[:], r.take(uint64(len(s.Producer))))
	s.Floor = r.uvarint()
	s.Number = s.Floor + r.uvarint()
	return s, !r.bad && len(r.b) == 0 && s.Number >= s.Floor
}
