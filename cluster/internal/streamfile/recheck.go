package streamfile

import (
	"errors"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cluster/log"
)

// An operator can put files back while the node runs. Refresh finds new names, and Recheck finds new content under a known name.

// Damage describes a file that is known to be corrupt.
type Damage struct {
	Unreadable bool      // the system has refused a read, so the content may be intact
	Changed    time.Time // when Recheck last found the file different from before; zero until the first Recheck

	size    int64
	cause   string
	content ID // of the other file that is stored under this name, or zero
}

// isUnreadable reports whether the system refuses to read one file, as opposed to lacking resources.
func isUnreadable(err error) bool {
	errno, refused := errors.AsType[syscall.Errno](err)
	return errors.Is(err, fs.ErrPermission) || (refused && errno != syscall.ENOMEM && errno != syscall.ENOENT && !log.NoDescriptor(err))
}

// Damage returns the zero value unless the file is known to be corrupt. It does not use the disk.
func (s *Store) Damage(id ID) Damage {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.catalog[id.Group][id]; f != nil {
		return f.damage
	}
	return Damage{}
}

// Corrupt lists the files that are known to be corrupt, and those that Refresh has found and Recheck has yet to verify.
func (s *Store) Corrupt() (ids []ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.usage.Corrupt == 0 {
		return nil
	}
	for _, files := range s.catalog {
		for id, f := range files {
			if f.corrupt {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// Refresh lists the directory again. A new file counts as corrupt until Recheck has verified it, because it may be half copied.
func (s *Store) Refresh() error {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	names, err := s.fs.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	aside := make(map[string]bool)
	for _, name := range names {
		if path.Ext(name) == orphanExtension {
			aside[name] = true
			s.noteAside(name)
		} else if base, complete := strings.CutSuffix(name, completeExtension); complete {
			s.noteComplete(base)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.aside {
		if !aside[name] {
			s.forgetAsideLocked(name)
		}
	}
	return nil
}

func (s *Store) noteComplete(base string) {
	id, named := parseID(base)
	s.mu.Lock()
	defer s.mu.Unlock()
	if named && s.catalog[id.Group][id] == nil {
		s.addLocked(id)
		s.catalog[id.Group][id].corrupt = true
		s.usage.Corrupt++
	}
}

// Recheck is like Verify, but a file that was known to be corrupt counts as intact again if it passes. It reports whether such a file has
// changed since the last call.
func (s *Store) Recheck(id ID, pace Pace) (changed bool, err error) {
	f, err := s.lookup(id)
	if err != nil {
		return false, err
	}
	size, _ := s.sizeOf(s.path(id, completeExtension)) // if this fails, Verify reports the reason
	err = s.Verify(id, pace)
	switch {
	case err == nil:
		return s.accept(f)
	case !errors.Is(err, ErrCorrupt):
		return errors.Is(err, ErrMissing), err
	}
	content, misnamed := s.contentOf(id)
	s.mu.Lock()
	if changed = f.damage.size != size || f.damage.cause != err.Error() || f.damage.content != content; changed {
		f.damage = Damage{Unreadable: isUnreadable(err), Changed: time.Now(), size: size, cause: err.Error(), content: content}
	}
	s.mu.Unlock()
	if changed && misnamed && s.Has(content) { // if the two are swapped, the other file has this one's messages
		if failed := s.Verify(content, pace); !IsCorruptOrMissing(failed) {
			err = errors.Join(err, failed)
		}
	}
	return changed, err
}

// accept makes a verified file durable, replaces its entry and deletes its download, if it is marked as corrupt.
func (s *Store) accept(f *file) (changed bool, err error) {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	s.mu.Lock()
	marked := s.catalog[f.id.Group][f.id] == f && f.corrupt
	s.mu.Unlock()
	if !marked {
		return false, nil
	}
	h, err := s.acquire(f)
	if err != nil {
		return false, err
	}
	defer h.release()
	if err := errors.Join(h.Sync(), s.fs.SyncDir(s.dir)); err != nil {
		return false, err
	}
	if err := s.removePartial(f.id); err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLocked(f.id)
	s.addLocked(f.id)
	return true, nil
}
