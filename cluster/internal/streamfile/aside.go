package streamfile

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// SetAside renames a file so that List and Remove ignore it. It returns the new path, or "" if the store has no such file.
func (s *Store) SetAside(id ID) (name string, err error) {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	if intact, corrupt := s.Condition(id); !intact && !corrupt {
		return "", nil
	}
	return s.moveAside(id, completeExtension, func() { s.forgetLocked(id) })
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
	return s.moveAside(id, partialExtension, func() { delete(s.partials, id) })
}

// moveAside never overwrites a file that was set aside earlier. The caller holds naming.
func (s *Store) moveAside(id ID, extension string, forgetLocked func()) (name string, err error) {
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return "", err
	}
	base := id.String() + orphanExtension
	for n := 2; slices.Contains(names, base); n++ {
		base = fmt.Sprintf("%s.%d%s", id, n, orphanExtension)
	}
	name = path.Join(s.dir, base)
	err = s.fs.Rename(s.path(id, extension), name)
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
	s.aside[base] = uint64(size)
	s.usage.SetAside, s.usage.SetAsideBytes = s.usage.SetAside+1, s.usage.SetAsideBytes+uint64(size)
}

// idOfAside returns the text of the ID in the name of a file that is set aside.
func idOfAside(base string) string {
	id, _, _ := strings.Cut(base, ".")
	return id
}

func (s *Store) sizeOf(name string) (int64, error) {
	f, err := s.withDescriptor(s.fs.Open, name)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	return size, errors.Join(err, f.Close())
}

// CopiesAside returns functions that read the copies of a file that are set aside.
func (s *Store) CopiesAside(id ID) (copies []ReadFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := id.String()
	for base := range s.aside {
		if idOfAside(base) != text {
			continue
		}
		copies = append(copies, func(p []byte, offset int64) error {
			f, err := s.withDescriptor(s.fs.Open, path.Join(s.dir, base))
			if err == nil {
				err = errors.Join(readFull(f, p, offset), f.Close())
			}
			if errors.Is(err, fs.ErrNotExist) || isUnreadable(err) {
				return fmt.Errorf("%w: %w", ErrMissing, err)
			}
			return err
		})
	}
	return copies
}

// ListAside returns the IDs of the files that are set aside, by group.
func (s *Store) ListAside() map[uint64][]ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	groups, seen := make(map[uint64][]ID), make(map[ID]bool)
	for base := range s.aside {
		if id, named := parseID(idOfAside(base)); named && !seen[id] {
			groups[id.Group], seen[id] = append(groups[id.Group], id), true
		}
	}
	return groups
}

// RemoveAside deletes the copies of a file that are set aside. The removal is not synced.
func (s *Store) RemoveAside(id ID) error {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	s.mu.Lock()
	sizes := maps.Clone(s.aside)
	s.mu.Unlock()
	text := id.String()
	for base, size := range sizes {
		if idOfAside(base) != text {
			continue
		}
		if err := s.unlink(path.Join(s.dir, base)); err != nil {
			return err
		}
		s.mu.Lock()
		delete(s.aside, base)
		s.usage.SetAside, s.usage.SetAsideBytes = s.usage.SetAside-1, s.usage.SetAsideBytes-size
		s.mu.Unlock()
	}
	return nil
}
