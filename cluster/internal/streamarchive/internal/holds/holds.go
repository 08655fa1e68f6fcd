// Package holds records the readers for which a replica keeps its segment files.
package holds

import (
	"math"
	"slices"
	"sync"
)

// None is later than every log index.
const None = math.MaxUint64

// Set records the holds that are not released. Its lock may be taken under any other.
type Set struct {
	mu    sync.Mutex
	began []uint64 // the applied index at the start of each hold, ascending
}

// Oldest returns the applied index at which the oldest hold began, or None. No hold has seen an earlier state.
func (h *Set) Oldest() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.began) == 0 {
		return None
	}
	return h.began[0]
}

// Add begins a hold at an applied index, which must not be below that of an earlier hold. The caller must call remove once.
func (h *Set) Add(index uint64) (remove func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.began = append(h.began, index)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		at := slices.Index(h.began, index)
		h.began = slices.Delete(h.began, at, at+1)
	}
}
