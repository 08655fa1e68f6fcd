package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
)

// ProducerID is the 16-byte identifier of a producer that numbers its messages.
type ProducerID = ident.ProducerID

// A Stamp makes a publish idempotent. Each queue stores at most one message per Producer and Number, and treats numbers below Floor as
// duplicates.
type Stamp = ident.Stamp

// maxStampBytes is the maximum encoded size of a stamp in a message's extensions.
const maxStampBytes = 2 + len(ProducerID{}) + 2*binary.MaxVarintLen64

// appendStamp appends the stamp as a tagged value: producer, floor uv, number minus floor uv.
func appendStamp(dst Extensions, s *Stamp) Extensions {
	var buf [maxStampBytes]byte
	value := binary.AppendUvarint(append(buf[:0], s.Producer[:]...), s.Floor)
	return dst.Append(extensionStamp, binary.AppendUvarint(value, s.Number-s.Floor))
}

// parseStamp decodes the value that appendStamp wrote.
func parseStamp(value []byte) (s Stamp, ok bool) {
	r := newReader(value)
	copy(s.Producer[:], r.Take(uint64(len(s.Producer))))
	s.Floor = r.Uvarint()
	s.Number = s.Floor + r.Uvarint()
	return s, r.Done() && s.Number >= s.Floor
}
