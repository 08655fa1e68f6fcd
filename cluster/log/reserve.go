package log

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	// reserveName has the suffix of a removed segment, so that releases without a reserve delete the file.
	reserveName = "reserve" + usedSuffix
	// reserveSteps is the number of parts in which the reserve is released. A reserve segment has the size of one part.
	reserveSteps = 8
	// oversizedTime is how long the log counts as full after an entry that is larger than a segment did not fit.
	oversizedTime = 3 * time.Second
)

// reserve is a file without content that holds one segment's worth of disk space. It is shrunk when work that frees space finds the disk
// full. The log creates no regular segment until the reserve is complete again, so regular appends never take the released space.
type reserve struct {
	fs      FS
	name    string
	size    int64         // 0 if the log keeps no reserve
	changed chan struct{} // signals a release to the preallocator

	changing chan struct{} // held while the file is resized; not a mutex, because virtual time stops while a goroutine waits for one
	complete atomic.Bool
	borrowed atomic.Int64 // bytes stored by StoreMessagesInReserve since the last regular segment was created
}

func (r *reserve) init(disk FS, dir string, cfg Config) {
	r.fs, r.name = disk, path.Join(dir, reserveName)
	r.changed, r.changing = make(chan struct{}, 1), make(chan struct{}, 1)
	r.complete.Store(!cfg.KeepReserve)
	if cfg.KeepReserve {
		r.size = cfg.SegmentBytes
	}
}

// refill completes the reserve. It takes released space back only if there is also room for a segment, because the work that the space
// was released for may still be running.
func (r *reserve) refill() (err error) {
	r.changing <- struct{}{}
	defer func() { <-r.changing }()
	if r.complete.Load() {
		return nil
	}
	f, err := r.fs.Open(r.name)
	created := errors.Is(err, fs.ErrNotExist)
	if created {
		f, err = r.fs.Create(r.name)
	}
	if err != nil {
		return fmt.Errorf("open the disk reserve: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	held, err := f.Size()
	if err != nil {
		return err
	}
	needed := r.size
	if held < r.size && !created {
		needed += r.size
	}
	if err := f.Allocate(needed); err != nil {
		return errors.Join(fmt.Errorf("allocate the disk reserve: %w", err), f.Truncate(held)) // a failed allocation may have taken some blocks
	}
	if max(needed, held) > r.size {
		if err := f.Truncate(r.size); err != nil {
			return err
		}
	}
	r.complete.Store(true)
	return nil
}

// releaseReserve frees one part of the reserve, plus the given number of bytes. It returns false if nothing was left to free.
func (l *Log) releaseReserve(bytes int64) bool {
	r := &l.reserve
	if r.size == 0 {
		return false
	}
	r.changing <- struct{}{}
	defer func() { <-r.changing }()
	freed, err := ShrinkReserve(r.fs, l.dir, bytes+r.size/reserveSteps)
	if err != nil {
		l.cfg.Logger.Warn("cannot release reserved disk space", "error", err)
	}
	if freed == 0 {
		return false
	}
	l.cfg.Logger.Info("disk is full; using reserved space to free more", "bytes", freed)
	r.complete.Store(false)
	wait.Signal(r.changed)
	return true
}

// ShrinkReserve frees up to the given number of bytes from the disk reserve of the log in dir, and returns the number freed. The log must
// not be open. It lets a node start on a full disk.
func ShrinkReserve(disk FS, dir string, bytes int64) (freed int64, err error) {
	f, err := disk.Open(path.Join(dir, reserveName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	held, err := f.Size()
	if err != nil || held == 0 {
		return 0, err
	}
	freed = min(bytes, held)
	if err := f.Truncate(held - freed); err != nil {
		return 0, err
	}
	return freed, f.Sync() // some file systems reuse freed blocks only after a journal commit
}

// isReserveSegment reports whether a segment was created from the reserve.
func (l *Log) isReserveSegment(s *segment) bool { return s.allocated <= l.reserve.size/reserveSteps }

// Full reports whether the disk has no room for the next segment, or recently had none for a large entry. The active segment may still
// have room, which is best left to entries that free space.
func (l *Log) Full() bool {
	at := l.stats.oversizedAt.Load()
	return l.stats.full.Load() || (at != nil && time.Since(*at) < oversizedTime)
}

// Full is Log.Full.
func (g *Group) Full() bool { return g.log.Full() }

// StoreInReserve is like StoreLogs, but uses the disk reserve if the disk is full. It is meant for entries that free space, and for
// the entries that must be stored before those.
func (g *Group) StoreInReserve(logs []*raft.Log) error { return g.store(logs, true) }

// StoreMessagesInReserve is StoreInReserve for entries with that many bytes of new messages. All groups together get half of the reserve
// for messages each time the disk is full, and then ErrNoSpace.
func (g *Group) StoreMessagesInReserve(logs []*raft.Log, bytes int64) error {
	r, err := &g.log.reserve, ErrNoSpace
	if r.borrowed.Add(bytes) <= r.size/2 || bytes == 0 {
		err = g.StoreInReserve(logs)
	}
	if err != nil {
		r.borrowed.Add(-bytes)
	}
	return err
}

// ReleaseReserve frees a part of the disk reserve, for a snapshot that did not fit.
func (g *Group) ReleaseReserve() { g.log.releaseReserve(0) }

// Compact makes the compactor look for dead data soon, even if the log has not changed.
func (g *Group) Compact() { g.log.wakeCompactor() }
