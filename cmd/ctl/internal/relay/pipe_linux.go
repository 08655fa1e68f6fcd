package relay

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/internal/backoff"
)

// Linux has no event for a pipe that has become empty, so awaitDrained polls with pauses in this range.
const (
	minPipePause = 10 * time.Microsecond
	maxPipePause = 20 * time.Millisecond
)

// awaitDrained waits until a pipe is empty. It fails if the reader closes the pipe first.
func awaitDrained(ctx context.Context, pipe *os.File) error {
	fd := int(pipe.Fd())
	pauses := backoff.Exponential{First: minPipePause, Limit: maxPipePause}
	for {
		events := []unix.PollFd{{Fd: int32(fd)}}
		_, err := unix.Ppoll(events, new(unix.NsecToTimespec(int64(pauses.Next()))), nil) // returns early if the reader has gone
		if err != nil && !errors.Is(err, unix.EINTR) {
			return OutputError{err}
		}
		unread, err := unix.IoctlGetUint32(fd, unix.TIOCINQ)
		switch {
		case err != nil:
			return OutputError{err}
		case unread == 0:
			return nil
		case events[0].Revents&unix.POLLERR != 0:
			return OutputError{unix.EPIPE}
		case ctx.Err() != nil:
			return ctx.Err()
		}
	}
}
