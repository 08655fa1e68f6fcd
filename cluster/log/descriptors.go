package log

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	descriptorRetry = time.Second // retry interval while no file descriptor is available
	descriptorWarns = time.Minute // minimum interval between warnings about the shortage
)

// NoDescriptor reports whether err means that the process or the system is out of file descriptors. This is not a disk
// failure, so the operation can be retried.
func NoDescriptor(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// NoSpace reports whether err means that the disk is full, or that a disk quota is used up.
func NoSpace(err error) bool {
	return errors.Is(err, ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// retryOpen runs an open operation, retrying for as long as no file descriptor is available. It returns ErrStopped if ctx ends first.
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
	if now-last < int64(descriptorWarns) {
		return
	}
	if l.warned.CompareAndSwap(last, now) {
		l.cfg.Logger.Warn("log storage is waiting for a free file descriptor; raise the open file limit (ulimit -n) or reduce the number of connections",
			"error", err)
	}
}
