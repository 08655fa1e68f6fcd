package streamfile

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/xslices"
)

// SetAside renames a file so that List and Remove ignore it. It returns the new path, or "" if the store has no such file.
func (s *Store) SetAside(id ID) (name string, err error) {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	if intact, corrupt := s.Condition(id); !intact && !corrupt {
		return "", nil
	}
	as := id
	if other, misnamed := s.contentOf(id); misnamed {
		as = other
	}
	return s.moveAside(s.path(id, completeExtension), as, func() { s.forgetLocked(id) })
}

// SetDownloadAside is like SetAside for a file's unfinished download. It does nothing while the download is open.
func (s *Store) SetDownloadAside(id ID) (name string, err error) {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	s.mu.Lock()
	downloading, partial := s.partials[id]
	s.mu.Unlock()
	if !partial || downloading {
		return "", nil
	}
	return s.moveAside(s.path(id, partialExtension), id, func() { delete(s.partials, id) })
}

// moveAside sets a file aside as a copy of id. It never overwrites a file that was set aside earlier. The caller holds naming.
func (s *Store) moveAside(from string, id ID, forgetLocked func()) (name string, err error) {
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return "", err
	}
	base := id.String() + orphanExtension
	for n := 2; slices.Contains(names, base); n++ {
		base = fmt.Sprintf("%s.%d%s", id, n, orphanExtension)
	}
	name = path.Join(s.dir, base)
	err = s.fs.Rename(from, name)
	if errors.Is(err, fs.ErrNotExist) {
		name = ""
	} else if err != nil {
		return "", err
	}
	s.mu.Lock()
	forgetLocked()
	s.mu.Unlock()
	if name != "" {
		s.noteAside(base)
	}
	return name, s.fs.SyncDir(s.dir)
}

// noteAside counts a file that is set aside, unless it is counted already. The caller holds naming.
func (s *Store) noteAside(base string) {
	s.mu.Lock()
	_, known := s.aside[base]
	s.mu.Unlock()
	if known {
		return
	}
	id, _ := parseID(idOfAside(base))
	size, err := s.sizeOf(path.Join(s.dir, base))
	if err != nil {
		size = int64(id.Size) // an estimate is enough for a report
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addAsideLocked(base, uint64(size))
}

// idOfAside returns the text of the ID in the name of a file that is set aside.
func idOfAside(base string) string {
	id, _, _ := strings.Cut(base, ".")
	return id
}

func (s *Store) sizeOf(name string) (int64, error) {
	f, err := s.openToRead(name)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	return size, errors.Join(err, f.Close())
}

// CopiesAside returns functions that read the copies of a file that are set aside.
func (s *Store) CopiesAside(id ID) []ReadFunc {
	s.mu.Lock()
	defer s.mu.Unlock()
	return xslices.Map(s.asideNamesLocked(id), s.asideReader)
}

// readerOf returns a function that reads a file without the catalog and the caches.
func (s *Store) readerOf(name string) ReadFunc {
	return func(p []byte, offset int64) error {
		f, err := s.openToRead(name)
		if err == nil {
			err = errors.Join(readFull(f, p, offset), f.Close())
		}
		if errors.Is(err, fs.ErrNotExist) || isUnreadable(err) {
			return fmt.Errorf("%w: %w", ErrMissing, err)
		}
		return err
	}
}

// ListAside returns the IDs of the files that are set aside, by group.
func (s *Store) ListAside() map[uint64][]ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	groups := make(map[uint64][]ID)
	for id := range s.asideByID {
		groups[id.Group] = append(groups[id.Group], id)
	}
	return groups
}

// RemoveAside deletes the copies of a file that are set aside. The removal is not synced.
func (s *Store) RemoveAside(id ID) error {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	s.mu.Lock()
	names := s.asideNamesLocked(id)
	s.mu.Unlock()
	for _, base := range names {
		if err := s.unlink(path.Join(s.dir, base)); err != nil {
			return err
		}
		s.mu.Lock()
		s.forgetAsideLocked(base)
		s.mu.Unlock()
	}
	return nil
}
