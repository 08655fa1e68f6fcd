package archive

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// The limits of a History. The oldest record is dropped first. Its file is then unknown, so replicas set it aside.
const (
	MaxLost    = 4096
	MaxDeleted = 4096
)

// History records why a group no longer lists segments. It tells a file that may be deleted from one that may be the last copy of its
// messages, and lets a segment that was given up return.
//
// It is replicated from level 5. Below that level, it holds only what this process has applied. The zero value is an empty history.
type History struct {
	replicated bool
	trimmed    map[ident.ID]trim // by stream
	deleted    []deletion        // oldest first
	lost       []Lost            // oldest first, so a segment precedes the parts that were kept of it
}

// trim is the progress of a stream's retention.
type trim struct {
	through uint64
	reach   uint64 // above through if retention has abandoned a pending segment, whose other messages stayed in the log
}

// deletion is a deleted stream that had segments.
type deletion struct {
	queue ident.ID
	last  uint64 // its highest sequence number
}

// Lost is a segment of which some or all messages were given up.
type Lost struct {
	File
	Count  uint64 // the messages that were given up
	Reason uint8  // the ledger's counter that includes them
}

// Replicate makes the history part of the replicated state. The first call drops all records, because they differ between replicas.
func (h *History) Replicate() {
	if !h.replicated {
		*h = History{replicated: true}
	}
}

// Trim records that retention removes a stream's messages up to a sequence number. Call it before the list changes.
func (h *History) Trim(q ident.ID, a *List, through uint64) {
	t := h.trimmed[q]
	t.through, t.reach = max(t.through, through), max(t.reach, through)
	if a.Pending != nil && a.Pending.First <= through {
		t.reach = max(t.reach, a.Pending.Last)
	}
	xmaps.Put(&h.trimmed, q, t)
	h.lost = slices.DeleteFunc(h.lost, func(l Lost) bool { return l.Queue == q && l.First <= through })
}

// Delete records the deletion of a stream with the given highest sequence number. Call it before the list changes.
func (h *History) Delete(q ident.ID, a *List, last uint64) {
	_, trimmed := h.trimmed[q]
	before := len(h.lost)
	delete(h.trimmed, q)
	h.lost = slices.DeleteFunc(h.lost, func(l Lost) bool { return l.Queue == q })
	if trimmed || len(h.lost) < before || !a.Empty() {
		h.deleted = appendBounded(h.deleted, deletion{q, last}, MaxDeleted)
	}
}

func appendBounded[T any](list []T, item T, limit int) []T {
	if len(list) == limit {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, item)
}

// Removed reports whether retention or a deletion has removed the segment that had the given range.
func (h *History) Removed(q ident.ID, r ident.Range) bool {
	if t := h.trimmed[q]; r.First <= t.through && r.Last <= t.reach {
		return true
	}
	return slices.ContainsFunc(h.deleted, func(d deletion) bool { return d.queue == q && r.Last <= d.last })
}

// Lose records a segment that was given up.
func (h *History) Lose(l Lost) { h.lost = appendBounded(h.lost, l, MaxLost) }

// Lost returns the segments that were given up and can still return, oldest loss first. The caller must not change them.
func (h *History) Lost() []Lost { return h.lost }

// Within returns the records of a lost segment and of its parts that were lost later.
func (h *History) Within(f *File) []Lost {
	return xslices.Filter(h.lost, func(l Lost) bool { return f.Contains(&l.Segment) })
}

// Return drops the records that Within returns.
func (h *History) Return(f *File) {
	h.lost = slices.DeleteFunc(h.lost, func(l Lost) bool { return f.Contains(&l.Segment) })
}

// Contains reports whether a segment lies inside f.
func (f *File) Contains(s *Segment) bool {
	return f.Queue == s.Queue && f.First <= s.First && s.Last <= f.Last
}

// Append encodes the replicated history for a snapshot:
//
//	trimmed streams uv, each by queue: queue uv, through uv, reach - through uv
//	deleted streams uv, each: queue uv, last uv
//	lost segments uv, each: queue uv, count uv, reason u8, file (see File.append)
func (h *History) Append(dst []byte) []byte {
	if !h.replicated {
		h = new(History)
	}
	dst = binary.AppendUvarint(dst, uint64(len(h.trimmed)))
	for _, q := range slices.Sorted(maps.Keys(h.trimmed)) {
		t := h.trimmed[q]
		dst = varint.AppendUvarints(dst, uint64(q), t.through, t.reach-t.through)
	}
	dst = binary.AppendUvarint(dst, uint64(len(h.deleted)))
	for _, d := range h.deleted {
		dst = varint.AppendUvarints(dst, uint64(d.queue), d.last)
	}
	dst = binary.AppendUvarint(dst, uint64(len(h.lost)))
	for i := range h.lost {
		l := &h.lost[i]
		dst = l.append(append(varint.AppendUvarints(dst, uint64(l.Queue), l.Count), l.Reason))
	}
	return dst
}

// Restore decodes the output of Append.
func (h *History) Restore(r *varint.Reader) {
	*h = History{replicated: true, trimmed: make(map[ident.ID]trim)}
	var before ident.ID
	for range r.Count(3) {
		q, through := ident.ID(r.Uvarint()), r.Uvarint()
		t := trim{through, through + r.Uvarint()}
		if q <= before || t.reach < through {
			r.Fail()
		}
		h.trimmed[q], before = t, q
	}
	for range boundedCount(r, 2, MaxDeleted) {
		h.deleted = append(h.deleted, deletion{ident.ID(r.Uvarint()), r.Uvarint()})
	}
	for range boundedCount(r, 3+leastSegment, MaxLost) {
		q, count, reason := ident.ID(r.Uvarint()), r.Uvarint(), r.Byte()
		h.lost = append(h.lost, Lost{readFile(r, q), count, reason})
	}
}

func boundedCount(r *varint.Reader, leastBytes, limit int) int {
	n := r.Count(leastBytes)
	if n > limit {
		r.Fail()
		return 0
	}
	return n
}
