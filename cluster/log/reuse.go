package log

import (
	"errors"
	"fmt"
	"path"
	"strings"
	"time"
)

// New segments reuse the files of removed segments, without erasing the old content. This halves the sync time, because the file system has
// no allocation metadata to update. The kernel also has no page cache to allocate. On a file system mounted with "discard", reuse avoids
// waiting for TRIM.
const (
	// usedMax is the maximum number of files kept for reuse. Busy groups share each segment, so the snapshot of the last group to release
	// its entries frees about one segment per group.
	usedMax    = 8
	usedMaxLow = 2               // replaces usedMax while disk space is low
	usedFor    = 5 * time.Second // how long a file is kept before it is deleted
	usedSuffix = ".used"         // appended to the segment's name
)

// used is a removed segment's file, kept for reuse. The file has no readers.
type used struct {
	name  string
	since time.Time
}

// unfinished reports whether name is a temporary file or a file kept for reuse. Open removes both kinds.
func unfinished(name string) bool {
	return name == spareName || name == compactionName || name == asideTempName || strings.HasSuffix(name, usedSuffix)
}

// hasRoomForUsed reports whether another file may be kept for reuse, in addition to the given number.
func (r *compactor) hasRoomForUsed(kept int) bool {
	return kept < usedMaxLow || (kept < usedMax && !r.lowDisk() && !r.l.stats.full.Load())
}

// remove deletes the source files of a compaction, or keeps them for reuse. If a crash undoes the removal, Open deletes the files.
func (r *compactor) remove(segs []*segment, files []File) error {
	l := r.l
	var kept []used
	var large []int
	for i, s := range segs {
		reuse := r.hasRoomForUsed(len(l.used)+len(kept)) && l.reserve.complete.Load() && l.files.alone(s) && r.reusable(s)
		var err error
		if reuse {
			kept = append(kept, used{s.name + usedSuffix, time.Now()})
			err = l.fs.Rename(s.name, s.name+usedSuffix)
		} else {
			err = l.fs.Remove(s.name)
		}
		if err != nil {
			return fmt.Errorf("remove segment %d: %w", s.number, err)
		}
		if !reuse && s.size > r.shrinkStep() {
			large = append(large, i)
		}
	}
	if len(kept)+len(large) == 0 {
		return nil
	}
	if err := r.syncNames(); err != nil { // sync the removals before truncating or reusing the files, or a crash could bring back damaged segments
		return fmt.Errorf("remove segments: %w", err)
	}
	for _, u := range kept {
		l.used <- u // cannot block: there is capacity, and no other sender
	}
	for _, i := range large {
		if l.files.alone(segs[i]) { // do not truncate a file that is being read; its space is freed when the last reader closes it
			r.shrink(files[i], segs[i].name, segs[i].size)
		}
	}
	return nil
}

// reusable reports whether a segment's file has roughly the standard segment size and no known corruption.
func (r *compactor) reusable(s *segment) bool {
	segment := r.l.cfg.SegmentBytes
	return s.size >= segment/2 && s.size <= segment+r.shrinkStep() && s.sealed && !s.lost && !s.faulty.Load()
}

// removeExpired deletes the files that have waited too long for reuse, or whose space is needed.
func (r *compactor) removeExpired() error {
	for range len(r.l.used) {
		select {
		case u := <-r.l.used:
			if time.Since(u.since) < usedFor && !r.diskFull && r.hasRoomForUsed(len(r.l.used)) {
				r.l.used <- u
				continue
			}
			if err := r.discard(u.name); err != nil {
				return fmt.Errorf("remove recycled segment file: %w", err)
			}
		default: // the preallocator has already taken the file
		}
	}
	return nil
}

func (r *compactor) discard(name string) error {
	f, err := r.l.fs.Open(name)
	if err != nil { // without a descriptor, the file cannot be shrunk gradually and is freed all at once
		return r.l.fs.Remove(name)
	}
	size, err := f.Size()
	if err = errors.Join(err, r.l.fs.Remove(name)); err == nil {
		r.shrink(f, name, size)
	}
	return errors.Join(err, f.Close())
}

// shrinkStep returns the number of bytes to free in each step of shrinking a removed file. Freeing a whole segment at once can block a disk
// for tens of milliseconds.
func (r *compactor) shrinkStep() int64 { return min(4<<20, r.l.cfg.SegmentBytes/16) }

// shrink truncates a removed file in steps. If a step fails, closing the file frees the remaining space.
func (r *compactor) shrink(f File, name string, size int64) {
	step := r.shrinkStep()
	for size -= step; size > 0 && r.pace.ctx.Err() == nil; size -= step {
		if err := r.pulse.Each(func() error { return f.Truncate(size) }, f.Sync); err != nil {
			r.l.cfg.Logger.Warn("cannot truncate a removed log segment gradually; its space is freed when the file is closed", "file", name, "error", err)
			return
		}
	}
}

func (r *compactor) syncNames() error {
	return r.l.retryOpen(r.pace.ctx, func() error {
		return r.pulse.Each(func() error { return r.l.fs.SyncDir(r.l.dir) })
	})
}

// nextFile returns a new or recycled file for the next segment. A recycled file still has its old contents.
func (k *preallocator) nextFile(size int64) (name string, f File, err error) {
	fs := k.l.fs
	select {
	case u := <-k.l.used:
		if f, err = fs.Open(u.name); err == nil {
			if err = k.resize(f, size); err == nil {
				k.l.stats.reused.Add(1)
				return u.name, f, nil
			}
			f.Close() // the content is not needed, so ignore errors
		}
		if err := fs.Remove(u.name); err != nil { // give up on the recycled file and try a new file
			return "", nil, err
		}
	default:
	}
	name = path.Join(k.l.dir, spareName)
	if f, err = fs.Create(name); err != nil {
		return "", nil, err
	}
	if err := k.resize(f, size); err != nil {
		return "", nil, errors.Join(err, f.Close(), fs.Remove(name))
	}
	return name, f, nil
}

func (k *preallocator) resize(f File, size int64) error {
	has, err := f.Size()
	if err != nil {
		return err
	}
	return k.pulse.Each(func() error {
		if has > size {
			return f.Truncate(size)
		}
		return f.Allocate(size)
	})
}
