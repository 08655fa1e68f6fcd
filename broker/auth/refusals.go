package auth

import (
	"log/slog"
	"sync"
	"time"
)

// LoginPenalty is how long whoever fails to log in is kept, so that guessing is slow.
const LoginPenalty = 3 * time.Second

const (
	refusalsTime = 10 * time.Second // within which
	refusalsMax  = 100              // so many refusals are logged
)

// Refusals logs whom or what a listener refuses, as warnings, and no more of them than a log can
// bear in a storm. The zero value is ready.
type Refusals struct {
	mu     sync.Mutex
	began  time.Time // the time at hand
	logged int       // in it
	left   int       // out, and not yet told of
}

// Log logs a refusal, or counts it: the next one that is logged says how many were left out.
func (r *Refusals) Log(to *slog.Logger, text string, args ...any) {
	left, last, ok := r.count(time.Now())
	if !ok {
		return
	}
	if left > 0 {
		args = append(args, "left_out_before", left)
	}
	to.Warn(text, args...)
	if last {
		to.Warn("too many access refusals; temporarily not logging them", "at_most", refusalsTime)
	}
}

// count says whether one more refusal is logged, how many were not before it, and whether it
// is the last for a while.
func (r *Refusals) count(now time.Time) (left int, last, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.began) >= refusalsTime {
		r.began, r.logged = now, 0
	}
	if r.logged >= refusalsMax {
		r.left++
		return 0, false, false
	}
	r.logged++
	left, r.left = r.left, 0
	return left, r.logged == refusalsMax, true
}
