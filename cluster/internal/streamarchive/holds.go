package streamarchive

import (
	"math"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// noHold is later than every log index.
const noHold = math.MaxUint64

// holds records the KeepFiles calls that are not released. Its lock may be taken under any other.
type holds struct {
	mu    sync.Mutex
	began []uint64 // the applied index at each call, ascending
}

// oldest returns the applied index at which the oldest hold began, or noHold. No hold has seen an earlier state.
func (h *holds) oldest() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.began) == 0 {
		return noHold
	}
	return h.began[0]
}

// KeepFiles keeps every segment that the state lists now or later readable, until release is called. Release may be called repeatedly.
// A segment that is already offloaded keeps only its object.
func (a *Archive) KeepFiles() (release func()) {
	h := &a.holds
	var index uint64
	a.group.Locked(func(*queue.State) {
		index = a.group.ProgressLocked().Applied
		h.mu.Lock()
		defer h.mu.Unlock()
		h.began = append(h.began, index)
	})
	return sync.OnceFunc(func() {
		defer wait.Signal(a.sweeper.wake)
		h.mu.Lock()
		defer h.mu.Unlock()
		at := slices.Index(h.began, index)
		h.began = slices.Delete(h.began, at, at+1)
	})
}
