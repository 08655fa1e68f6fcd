package auth

import (
	"log/slog"
	"sync"
	"time"
)

// LoginPenalty is the delay after a failed login. The delay slows down password guessing.
const LoginPenalty = 3 * time.Second

const (
	refusalsTime = 10 * time.Second // length of the rate limit window
	refusalsMax  = 100              // refusals logged per window
)

// Refusals logs rate-limited warnings that clients can cause, such as refused logins. The zero value is ready to use.
type Refusals struct {
	mu     sync.Mutex
	began  time.Time // start of the current window
	logged int       // refusals logged in this window
	left   int       // refusals suppressed and not yet reported
}

// Log logs a refusal unless the rate limit is reached. The next log line reports the number of suppressed refusals.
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
		to.Warn("too many similar warnings; temporarily not logging them", "last", text, "at_most", refusalsTime)
	}
}

// count records a refusal. ok reports whether the rate limit allows logging it. left is the number of refusals suppressed since the
// previous log line. last reports that any further refusals in this window will be suppressed.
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
