package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue/internal/tracking"
	"github.com/warrenmq/warren/internal/varint"
)

// In a control batch, these fields follow the queue ID of a Restore:
//
//	backup u64, from u64, next u64, flags u8 (1: last, 2: copy), spans u32
//	span: count u32, returned u32, failed u32, reason u8, delivered u8, seq u64, at u64, died u64, due u64
//	[if copy: offsets and publishers as named values]
//
// In a snapshot, these fields follow a queue's producers if hasRestore is set:
//
//	backup u64, messages uv, complete u8, flags u8 (1: numbered, 2: counts), delivered uv, [if counts: copied uv, dropped offsets uv, copied at zigzag uv]
const (
	restoreSpanBytes = 3*4 + 2 + 4*8
	hasRestore       = 16
)

// appendTwoFlags encodes two flags in one byte. The second one needs level 4.
func appendTwoFlags(dst []byte, first, second bool) []byte {
	dst = varint.AppendBool(dst, first)
	if second {
		dst[len(dst)-1] |= 2
	}
	return dst
}

func (r *reader) twoFlags() (first, second bool) {
	b := r.Byte()
	if b > 3 {
		r.Fail()
	}
	return b&1 != 0, b&2 != 0
}

func (c Restore) append(dst []byte) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(le.AppendUint64(le.AppendUint64(dst, c.Backup), c.From), c.Next)
	dst = le.AppendUint32(appendTwoFlags(dst, c.Last, c.Copy != nil), uint32(len(c.Spans)))
	for _, s := range c.Spans {
		dst = le.AppendUint32(le.AppendUint32(le.AppendUint32(dst, s.Count), s.Returned), s.Failed)
		dst = le.AppendUint64(varint.AppendBool(append(dst, byte(s.Reason)), s.Delivered), s.Seq)
		dst = le.AppendUint64(le.AppendUint64(le.AppendUint64(dst, uint64(s.At)), uint64(s.Died)), uint64(s.Due))
	}
	if c.Copy != nil {
		dst = tracking.AppendValues(tracking.AppendValues(dst, c.Copy.Offsets), c.Copy.Publishers)
	}
	return dst
}

func (r *reader) restoreCommand(q ID) Restore {
	c := Restore{Queue: q, Backup: r.Uint64(), From: r.Uint64(), Next: r.Uint64()}
	last, isCopy := r.twoFlags()
	c.Last = last
	if n := r.Count32(restoreSpanBytes); n > 0 {
		c.Spans = make([]RestoreSpan, n)
	}
	valid := c.Backup != 0 && c.Next <= MaxRestoredSeq
	for i := range c.Spans {
		c.Spans[i] = RestoreSpan{
			Count: r.Uint32(), Returned: r.Uint32(), Failed: r.Uint32(), Reason: Reason(r.Byte()), Delivered: r.Bool(),
			Seq: r.Uint64(), At: int64(r.Uint64()), Died: int64(r.Uint64()), Due: int64(r.Uint64()),
		}
		valid = valid && c.Spans[i].valid()
	}
	if isCopy {
		c.Copy = &StreamCopy{Offsets: tracking.ReadValues(&r.Reader), Publishers: tracking.ReadValues(&r.Reader)}
		valid = valid && c.validCopy()
	}
	if !valid {
		r.Fail()
	}
	return c
}

func (s *RestoreSpan) valid() bool {
	return s.Count > 0 && s.Seq <= MaxRestoredSeq && s.Reason <= DeliveryLimited && s.Due >= 0 && s.Due <= MaxDue && (s.Due == 0 || s.Reason == 0)
}

// append encodes the progress for a snapshot. The receiver may be nil.
func (p *RestoreProgress) append(dst []byte) []byte {
	if p == nil {
		return dst
	}
	dst = binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, p.Backup), p.Messages)
	counts := p.Copied > 0 || p.DroppedOffsets > 0
	dst = binary.AppendUvarint(appendTwoFlags(varint.AppendBool(dst, p.Complete), p.Numbered, counts), p.delivered)
	if counts {
		dst = binary.AppendVarint(binary.AppendUvarint(binary.AppendUvarint(dst, p.Copied), p.DroppedOffsets), p.copiedAt)
	}
	return dst
}

func (r *reader) restoreProgress() *RestoreProgress {
	p := &RestoreProgress{Backup: r.Uint64(), Messages: r.Uvarint(), Complete: r.Bool()}
	numbered, counts := r.twoFlags()
	p.Numbered, p.delivered = numbered, r.Uvarint()
	if counts {
		p.Copied, p.DroppedOffsets, p.copiedAt = r.Uvarint(), r.Uvarint(), r.Varint()
	}
	if p.Backup == 0 || (counts && p.Copied == 0 && p.DroppedOffsets == 0) {
		r.Fail()
	}
	return p
}
