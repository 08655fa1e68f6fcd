package restoring

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/varint"
)

// Span describes consecutive messages with equal timestamps and delivery counts. Due and Reason must not both be set.
type Span struct {
	Count    uint32
	Returned uint32
	Failed   uint32
	Reason   ident.Reason // nonzero for pending dead letters
	// Delivered marks messages that may have been delivered but were never requeued. Such messages are at the head of their queue.
	Delivered bool
	Seq       uint64 // first sequence number, if queue.Restore.Next is set; unused for scheduled messages and dead letters
	At        int64  // enqueue time, in Unix nanoseconds
	Died      int64  // dead-lettering time, in Unix nanoseconds
	Due       int64  // due time of scheduled messages, in Unix milliseconds; otherwise 0
}

// AddSpan appends a span to a list, or merges it into the last one if it continues it.
func AddSpan(spans []Span, next Span) []Span {
	if n := len(spans); n > 0 && spans[n-1].continuesWith(next) {
		spans[n-1].Count += next.Count
		return spans
	}
	return append(spans, next)
}

func (s Span) continuesWith(next Span) bool {
	if s.Seq != 0 {
		s.Seq += uint64(s.Count)
	}
	s.Count = next.Count
	return s == next
}

// SpanBytes is the encoded size of a span.
const SpanBytes = 3*4 + 2 + 4*8

// AppendSpans encodes spans for a log entry:
//
//	spans u32, each: count u32, returned u32, failed u32, reason u8, delivered u8, seq u64, at u64, died u64, due u64
func AppendSpans(dst []byte, spans []Span) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, uint32(len(spans)))
	for _, s := range spans {
		dst = le.AppendUint32(le.AppendUint32(le.AppendUint32(dst, s.Count), s.Returned), s.Failed)
		dst = le.AppendUint64(varint.AppendBool(append(dst, byte(s.Reason)), s.Delivered), s.Seq)
		dst = le.AppendUint64(le.AppendUint64(le.AppendUint64(dst, uint64(s.At)), uint64(s.Died)), uint64(s.Due))
	}
	return dst
}

// ReadSpans decodes the output of AppendSpans. The caller must check the values against the queue's limits.
func ReadSpans(r *varint.Reader) (spans []Span) {
	if n := r.Count32(SpanBytes); n > 0 {
		spans = make([]Span, n)
	}
	for i := range spans {
		spans[i] = Span{
			Count: r.Uint32(), Returned: r.Uint32(), Failed: r.Uint32(), Reason: ident.Reason(r.Byte()), Delivered: r.Bool(),
			Seq: r.Uint64(), At: int64(r.Uint64()), Died: int64(r.Uint64()), Due: int64(r.Uint64()),
		}
	}
	return spans
}

// AppendFlags encodes two flags in one byte. The second one needs level 4.
func AppendFlags(dst []byte, first, second bool) []byte {
	dst = varint.AppendBool(dst, first)
	if second {
		dst[len(dst)-1] |= 2
	}
	return dst
}

// ReadFlags decodes the output of AppendFlags.
func ReadFlags(r *varint.Reader) (first, second bool) {
	b := r.Byte()
	if b > 3 {
		r.Fail()
	}
	return b&1 != 0, b&2 != 0
}
