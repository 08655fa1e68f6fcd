// Package lineage identifies the history of a replicated log. A cluster that starts from an earlier copy of its disks uses the same Raft
// terms and log indexes again for other entries, so a position does not say which history it belongs to. The time of a term's first entry
// does. The package is pure.
package lineage

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/warrenmq/warren/internal/varint"
)

// maxTerms limits a History. An older Point cannot be verified, and counts as part of another history.
const maxTerms = 4096

// Point identifies one entry, and thereby all entries before it. The zero value precedes every history.
type Point struct {
	Term  uint64 `json:"term"`
	Began int64  `json:"began"` // when the term's first entry was appended, in Unix nanoseconds
	Index uint64 `json:"index"`
}

// AnyTime, as the Began of a Point, makes Contains compare only the term and the index. Use it only if the term cannot have been repeated.
const AnyTime = -1

// History has the last entry of each recent term, oldest first. The zero value is empty.
type History struct{ terms []Point }

// Note records an applied entry, which was appended at the given time in Unix nanoseconds.
func (h *History) Note(term, index uint64, at int64) {
	if n := len(h.terms); n > 0 && h.terms[n-1].Term == term {
		h.terms[n-1].Index = index
		return
	}
	if len(h.terms) == maxTerms {
		h.terms = slices.Delete(h.terms, 0, 1)
	}
	h.terms = append(h.terms, Point{Term: term, Began: at, Index: index})
}

// Last returns the latest entry.
func (h *History) Last() Point {
	if len(h.terms) == 0 {
		return Point{}
	}
	return h.terms[len(h.terms)-1]
}

// SkipsTo reports whether the term of the next entry may have been taken from the clock, as it is after every revert. An election that
// fails twice looks the same.
func (h *History) SkipsTo(term uint64) bool { return term > h.Last().Term+2 }

// Contains reports whether the entry is part of this history.
func (h *History) Contains(p Point) bool {
	for _, t := range slices.Backward(h.terms) {
		if t.Term == p.Term && (t.Began == p.Began || p.Began == AnyTime) {
			return p.Index <= t.Index
		}
	}
	return p == Point{}
}

// Shared returns the index of the last entry that this history has in common with the one that ends at p. It also returns when the
// earliest later term began, or math.MaxInt64 if there is none. A history that was restored from a copy has begun its own terms after p's.
func (h *History) Shared(p Point) (index uint64, laterTerms int64) {
	laterTerms = math.MaxInt64
	own := slices.IndexFunc(h.terms, func(t Point) bool { return t.Term == p.Term && t.Began == p.Began })
	for i, t := range h.terms {
		if i <= own || (own < 0 && laterTerms == math.MaxInt64 && t.Term < p.Term && t.Began < p.Began) {
			index = min(t.Index, p.Index)
		} else {
			laterTerms = min(laterTerms, t.Began)
		}
	}
	return index, laterTerms
}

// Append encodes the history: terms uv, each as the differences from the previous one: term, time and index, all zigzag uv.
func (h *History) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(h.terms)))
	var before Point
	for _, t := range h.terms {
		dst = binary.AppendVarint(dst, int64(t.Term-before.Term))
		dst = binary.AppendVarint(dst, t.Began-before.Began)
		dst = binary.AppendVarint(dst, int64(t.Index-before.Index))
		before = t
	}
	return dst
}

// Read decodes the output of Append.
func Read(r *varint.Reader) (h History) {
	n := r.Count(3)
	if n > maxTerms {
		r.Fail()
		return h
	}
	var t Point
	for range n {
		t = Point{Term: t.Term + uint64(r.Varint()), Began: t.Began + r.Varint(), Index: t.Index + uint64(r.Varint())}
		h.terms = append(h.terms, t)
	}
	return h
}
