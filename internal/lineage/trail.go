package lineage

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/warrenmq/warren/internal/varint"
)

// RecoveryEpochShift reserves 2^32 terms for each recovery epoch. Elections cannot exhaust that range.
const RecoveryEpochShift = 32

func (p Point) recoveryEpoch() uint64 { return p.Term >> RecoveryEpochShift }

func (p Point) sameTerm(other Point) bool { return p.Term == other.Term && p.Began == other.Began }

// RecoveredAt returns when the latest forced recovery's first term began, or 0 if there was none.
func (h *History) RecoveredAt() int64 {
	epoch := h.Last().recoveryEpoch()
	if epoch == 0 {
		return 0
	}
	return h.terms[slices.IndexFunc(h.terms, func(p Point) bool { return p.recoveryEpoch() == epoch })].Began
}

// Honors reports whether the numbers that a queue had issued at p still mean the same, if the queue has been in this log since the given
// index. That is so if the log has p. It is also so if a forced recovery has lost all entries, or only the end of p's term, because the
// recovery skips the lost numbers. A source that ends in an earlier term may have committed entries that p's leader had replaced.
func (h *History) Honors(p Point, since uint64) bool {
	if h.Contains(p) {
		return p.Index >= since
	}
	var before Point
	for _, t := range h.terms {
		if t.recoveryEpoch() > p.recoveryEpoch() {
			return before.Index >= since && (before.sameTerm(p) || (before == Point{} && len(h.terms) < maxTerms))
		}
		before = t
	}
	return false
}

// Trail has the last entry of each recent term in which other logs had a queue, oldest first. It is a string, so that it is comparable.
type Trail string

const (
	pointBytes = 24
	// MaxTrail limits the terms in a Trail. An older Point cannot be verified, and counts as part of another history.
	MaxTrail = 32
)

// Extend returns the trail of a queue that leaves the log with the history h, where it has been since the given index.
func (t Trail) Extend(h *History, since uint64) Trail {
	b, le := []byte(t), binary.LittleEndian
	for i := max(len(h.terms)-MaxTrail, 0); i < len(h.terms); i++ {
		p := h.terms[i]
		if p.Index < since {
			continue
		}
		if i+1 < len(h.terms) && h.terms[i+1].recoveryEpoch() > p.recoveryEpoch() { // the recovery has skipped the rest of the term
			p.Index = math.MaxUint64
		}
		b = le.AppendUint64(le.AppendUint64(le.AppendUint64(b, p.Term), uint64(p.Began)), p.Index)
	}
	return Trail(b[max(len(b)-MaxTrail*pointBytes, 0):])
}

// Honors is like History.Honors, for the logs that the queue has left.
func (t Trail) Honors(p Point) bool {
	for b, le := []byte(t), binary.LittleEndian; len(b) > 0; b = b[pointBytes:] {
		if p.sameTerm(Point{Term: le.Uint64(b), Began: int64(le.Uint64(b[8:]))}) && p.Index <= le.Uint64(b[16:]) {
			return true
		}
	}
	return false
}

// Append encodes the trail: terms u8, and for each: term, time and index, all u64.
func (t Trail) Append(dst []byte) []byte { return append(append(dst, byte(len(t)/pointBytes)), t...) }

// ReadTrail decodes the output of Trail.Append.
func ReadTrail(r *varint.Reader) Trail { return Trail(readList(r, pointBytes, MaxTrail)) }

// readList reads a count u8, and that many items of the given size.
func readList(r *varint.Reader, size, limit int) []byte {
	count := int(r.Byte())
	b := r.Take(uint64(count * size))
	if count > limit || len(b) != count*size {
		r.Fail()
		return nil
	}
	return b
}
