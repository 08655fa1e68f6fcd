package socket

import (
	"context"
	"errors"
	"time"
)

// ShrinkAfter is how long a connection may be silent before it releases its large buffers, which the memory budget does not count.
const ShrinkAfter = 250 * time.Millisecond

// ErrPaused reports that a client has been silent for ShrinkAfter. The caller should release its large buffers and read again.
var ErrPaused = errors.New("the client has paused")

// ReadUntilPause is like Read, for a caller that holds large buffers. It returns ErrPaused if the client is silent for
// ShrinkAfter. That silence counts toward the IdleTimeout of the next Read.
func (r *Reader) ReadUntilPause(ctx context.Context, p []byte) (int, error) {
	if !r.Deadline.IsZero() || (r.IdleTimeout > 0 && r.IdleTimeout <= ShrinkAfter) {
		return r.Read(ctx, p)
	}
	n, err := r.read(ctx, p, ShrinkAfter-lastCheck) // The read method adds lastCheck to the timeout.
	r.paused = err == ErrIdle
	if r.paused {
		return 0, ErrPaused
	}
	return n, err
}
