package log

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// errGone means that compaction replaced a segment between the lookup and the read.
var errGone = errors.New("segment was replaced by compaction")

// files is a cache of open segment files. Above files.max open files, it closes files that are not in use. The active segment is never
// closed, because the writer is always using it.
type files struct {
	fs  FS
	max int

	mu     sync.Mutex
	open   map[*segment]*handle
	uses   uint64
	closed bool
}

// handle is a segment's open file.
type handle struct {
	file File
	refs int
	used uint64 // logical time of the last use
}

func newFiles(fs FS, max int) *files { return &files{fs: fs, max: max, open: map[*segment]*handle{}} }

// acquire returns the segment's file. The file stays open until the caller calls f.release.
func (f *files) acquire(s *segment) (File, error) {
	f.mu.Lock()
	switch {
	case s.gone:
		f.mu.Unlock()
		return nil, errGone
	case s.handle != nil:
		defer f.mu.Unlock()
		return f.useLocked(s), nil
	}
	f.mu.Unlock()
	file, err := f.fs.Open(s.name)
	if NoDescriptor(err) && f.closeIdle() {
		file, err = f.fs.Open(s.name)
	}
	if err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		if s.gone { // compacted in the meantime
			return nil, errGone
		}
		return nil, fmt.Errorf("open segment: %w", err)
	}
	return f.add(s, file)
}

// retire marks a segment as replaced by compaction. Later calls to acquire fail, which makes readers look up the entry's new segment.
// Readers that already have the file can finish, and the last one closes it.
func (f *files) retire(s *segment) {
	f.mu.Lock()
	s.gone = true
	file := f.idleLocked(s)
	f.mu.Unlock()
	if file != nil {
		file.Close() // read-only use, so the error is irrelevant
	}
}

// alone reports whether the caller is the only user of a replaced segment's file. If so, that stays true, as no new user can acquire it.
func (f *files) alone(s *segment) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return s.gone && s.handle != nil && s.handle.refs == 1
}

// idleLocked removes and returns s's cached file if compaction has replaced s and no reader uses it, or else nil. The caller closes it.
func (f *files) idleLocked(s *segment) File {
	if !s.gone || s.handle == nil || s.handle.refs > 0 {
		return nil
	}
	file := s.handle.file
	s.handle = nil
	delete(f.open, s)
	return file
}

// add caches and acquires an open file. If another goroutine has already cached the segment's file, add uses that file instead.
func (f *files) add(s *segment, file File) (File, error) {
	f.mu.Lock()
	if f.closed || s.gone {
		err := ErrStopped
		if s.gone {
			err = errGone
		}
		f.mu.Unlock()
		return nil, errors.Join(err, file.Close())
	}
	if s.handle == nil {
		s.handle = &handle{file: file}
		f.open[s] = s.handle
		file = nil
	}
	used := f.useLocked(s)
	idle := f.evictLocked()
	f.mu.Unlock()
	// Both files were only read, so errors from Close are irrelevant.
	if file != nil {
		file.Close()
	}
	if idle != nil {
		idle.Close()
	}
	return used, nil
}

func (f *files) release(s *segment) {
	f.mu.Lock()
	if s.handle != nil { // the handle is nil if the file was closed in the meantime
		s.handle.refs--
	}
	file := f.idleLocked(s)
	f.mu.Unlock()
	if file != nil {
		file.Close()
	}
}

func (f *files) useLocked(s *segment) File {
	f.uses++
	s.handle.refs++
	s.handle.used = f.uses
	return s.handle.file
}

// evictLocked removes and returns the least recently used file if too many are open.
func (f *files) evictLocked() File {
	if len(f.open) <= f.max {
		return nil
	}
	var oldest *segment
	for s, h := range f.open {
		if h.refs == 0 && (oldest == nil || h.used < oldest.handle.used) {
			oldest = s
		}
	}
	if oldest == nil {
		return nil
	}
	file := oldest.handle.file
	oldest.handle = nil
	delete(f.open, oldest)
	return file
}

// closeIdle closes all unused files to free their descriptors. It reports whether it closed any file.
func (f *files) closeIdle() bool {
	f.mu.Lock()
	var idle []File
	for s, h := range f.open {
		if h.refs == 0 {
			idle = append(idle, h.file)
			s.handle = nil
			delete(f.open, s)
		}
	}
	f.mu.Unlock()
	for _, file := range idle {
		file.Close() // read-only use, so the error is irrelevant
	}
	return len(idle) > 0
}

func (f *files) close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	var errs []error
	for s, h := range f.open {
		errs = append(errs, h.file.Close())
		s.handle = nil
	}
	clear(f.open)
	return errors.Join(errs...)
}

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
