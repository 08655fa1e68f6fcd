package queue

import (
	"encoding/binary"
	"slices"
)

// If hasSchedule is set, a snapshot encodes the queue's schedule after its runs:
//
//	last number uv, messages uv
//	message: number uv and index uv as deltas from the previous message, due time and digest u64, ordinal uv, size uv
const (
	hasSchedule = 8

	leastScheduled = 1 + 1 + 8 + 1 + 1
)

// append encodes the schedule. The receiver may be nil.
func (s *schedule) append(dst []byte) []byte {
	for part := range s.parts {
		dst = append(dst, part...)
	}
	return dst
}

// parts yields the encoding of the schedule page by page. The receiver may be nil.
func (s *schedule) parts(yield func([]byte) bool) {
	if s == nil || !yield(binary.AppendUvarint(binary.AppendUvarint(nil, s.last), s.messages)) {
		return
	}
	var before scheduledRecord
	for _, p := range s.pages {
		part := make([]byte, 0, 16*len(p.records))
		for _, r := range p.records {
			part = binary.AppendUvarint(part, r.number-before.number)
			part = binary.AppendUvarint(part, r.index-before.index)
			part = binary.LittleEndian.AppendUint64(part, uint64(r.tag))
			part = binary.AppendUvarint(part, uint64(r.ordinal))
			part = binary.AppendUvarint(part, uint64(r.size))
			before = r
		}
		if !yield(part) {
			return
		}
	}
}

// freeze returns an immutable copy in O(pages) time. A snapshot can then encode the copy without blocking Apply.
func (s *schedule) freeze() *schedule {
	for i := range s.pages {
		s.pages[i].shared = true
	}
	return &schedule{pages: slices.Clone(s.pages), last: s.last, messages: s.messages}
}

// restore decodes the output of schedule.append. The receiver may be nil.
func (s *schedule) restore(r *reader) error {
	if s == nil {
		return nil
	}
	s.last = r.Uvarint()
	var before scheduledRecord
	for range r.Count(leastScheduled) {
		record := scheduledRecord{number: before.number + r.Uvarint(), index: before.index + r.Uvarint()}
		record.tag, record.ordinal, record.size = dueTag(r.Uint64()), r.Uvarint32(), r.Uvarint32()
		if r.Failed() || record.number <= before.number || record.number > s.last || record.index < before.index {
			return malformed("scheduled message")
		}
		s.push(record)
		before = record
	}
	if r.Failed() || s.last == 0 || s.last > highest {
		return malformed("scheduled messages")
	}
	return nil
}
