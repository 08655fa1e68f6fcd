package log

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cluster/internal/wait"
)

const (
	descriptorRetry = time.Second // between attempts to open a file without a descriptor to spare
	descriptorWarns = time.Minute // between lines that say so
)

// NoDescriptor tells of an error that the process, or the machine, has no file descriptor left.
// Nothing is wrong with the disk then: what was asked for can be tried again.
func NoDescriptor(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// retryOpen retries an operation that opens a file or directory until a file descriptor is available. It returns
// ErrStopped if ctx ends first.
func (l *Log) retryOpen(ctx context.Context, do func() error) error {
	for {
		err := do()
		if !NoDescriptor(err) {
			return err
		}
		l.warnNoDescriptor(err)
		l.files.closeIdle()
		if !wait.Sleep(ctx, descriptorRetry) {
			return ErrStopped
		}
	}
}

// warnNoDescriptor logs that no file descriptor is available, at most once per descriptorWarns.
func (l *Log) warnNoDescriptor(err error) {
	last, now := l.warned.Load(), time.Now().UnixNano()
	if now-last >= int64(descriptorWarns) && l.warned.CompareAndSwap(last, now) {
		l.cfg.Logger.Warn("log storage is waiting for a free file descriptor; raise the open file limit (ulimit -n) or reduce the number of connections", "error", err)
	}
}
