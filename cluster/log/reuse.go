package log

import (
	"errors"
	"fmt"
	"path"
	"strings"
	"time"
)

// The files of removed segments are reused for new segments, without being erased. A sync takes half as long when the file
// system has no allocation metadata to update. Reuse also avoids waiting for freed blocks to be trimmed on file systems
// mounted with "discard".
const (
	usedMax    = 2               // maximum number of files kept for reuse
	usedFor    = 5 * time.Second // how long a file is kept before it is deleted
	usedSuffix = ".used"         // appended to the segment's name
)

// used is the file of a removed segment that has no readers left.
type used struct {
	name  string
	since time.Time
}

// unfinished reports whether name is a temporary or retired file, which Open removes.
func unfinished(name string) bool {
	return name == spareName || name == compactionName || strings.HasSuffix(name, usedSuffix)
}

// remove deletes the files of compacted segments, or keeps them for reuse. If the machine crashes before that is
// durable, the next start deletes them.
func (r *compactor) remove(segs []*segment, files []File) error {
	l := r.l
	var kept []used
	var large []int
	for i, s := range segs {
		reuse := len(l.used)+len(kept) < usedMax && l.files.alone(s) && r.reusable(s)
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
	if err := r.syncNames(); err != nil { // sync first, or a crash could restore a segment's name to a truncated or reused file
		return fmt.Errorf("remove segments: %w", err)
	}
	for _, u := range kept {
		l.used <- u // cannot block: there is capacity, and no other sender
	}
	for _, i := range large {
		if l.files.alone(segs[i]) { // do not truncate a file that has readers; the last Close frees it
			r.shrink(files[i], segs[i].name, segs[i].size)
		}
	}
	return nil
}

// reusable reports whether a segment's file is about the size of a new one and has no known corruption.
func (r *compactor) reusable(s *segment) bool {
	segment := r.l.cfg.SegmentBytes
	return s.size >= segment/2 && s.size <= segment+r.shrinkStep() && s.sealed && !s.lost && !s.faulty.Load()
}

// removeExpired deletes the files that were kept for reuse but not reused in time.
func (r *compactor) removeExpired() error {
	for range len(r.l.used) {
		select {
		case u := <-r.l.used:
			if time.Since(u.since) < usedFor && !r.diskFull {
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
	if err != nil { // no descriptor available: the file is freed in one step
		return r.l.fs.Remove(name)
	}
	size, err := f.Size()
	if err = errors.Join(err, r.l.fs.Remove(name)); err == nil {
		r.shrink(f, name, size)
	}
	return errors.Join(err, f.Close())
}

// shrinkStep returns how many bytes of a removed file are freed at a time. Freeing a whole segment can block a disk for
// tens of milliseconds.
func (r *compactor) shrinkStep() int64 { return min(4<<20, r.l.cfg.SegmentBytes/16) }

// shrink truncates a removed file in steps. If that fails, the rest is freed when the file is closed.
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

// nextFile returns a file for the next segment: a recycled one with its old contents, or a new one.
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
		if err := fs.Remove(u.name); err != nil { // whatever the problem with this file, a new one may work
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
