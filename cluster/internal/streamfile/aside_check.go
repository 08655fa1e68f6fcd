package streamfile

import (
	"context"
	"path"
	"slices"

	"github.com/warrenmq/warren/internal/wait"
)

// asideCopies lists the set-aside copies of one file. The store replaces it to discard a result, so a late result has no effect.
type asideCopies struct {
	names []string // immutable

	// These fields are guarded by Store.mu.
	checked bool
	intact  string // the name of a verified copy, or ""
}

// IntactAside returns a function that reads an intact set-aside copy of a file, or nil if there is none. It verifies the copies once, and
// remembers the result. The end of ctx does not interrupt a verification, so that callers with a short timeout get the result later.
func (s *Store) IntactAside(ctx context.Context, id ID) (ReadFunc, error) {
	c, known := s.asideResult(id)
	if c != nil && !known.checked {
		if !wait.Send(ctx, s.checking, struct{}{}) {
			return nil, ctx.Err()
		}
		defer func() { <-s.checking }()
		c, known = s.asideResult(id)
	}
	if c != nil && !known.checked {
		for _, base := range c.names {
			_, err := verify(id, s.asideReader(base), nil)
			if err == nil {
				known.intact = base
				break
			} else if !IsCorruptOrMissing(err) {
				return nil, err
			}
		}
		s.mu.Lock()
		c.checked, c.intact = true, known.intact
		s.mu.Unlock()
	}
	if known.intact == "" {
		return nil, nil
	}
	read := s.asideReader(known.intact)
	return func(p []byte, offset int64) error {
		err := read(p, offset)
		if IsCorruptOrMissing(err) {
			s.DistrustAside(id)
		}
		return err
	}, nil
}

func (s *Store) asideResult(id ID) (c *asideCopies, known asideCopies) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c = s.asideByID[id]; c != nil {
		known = *c
	}
	return c, known
}

// DistrustAside makes the next IntactAside verify a file's copies again.
func (s *Store) DistrustAside(id ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.asideByID[id]; c != nil {
		s.asideByID[id] = &asideCopies{names: c.names}
	}
}

func (s *Store) addAsideLocked(base string, size uint64) {
	s.aside[base] = size
	s.usage.SetAside, s.usage.SetAsideBytes = s.usage.SetAside+1, s.usage.SetAsideBytes+size
	if id, named := parseID(idOfAside(base)); named {
		s.asideByID[id] = &asideCopies{names: slices.Concat(s.asideNamesLocked(id), []string{base})}
	}
}

func (s *Store) forgetAsideLocked(base string) {
	s.usage.SetAside, s.usage.SetAsideBytes = s.usage.SetAside-1, s.usage.SetAsideBytes-s.aside[base]
	delete(s.aside, base)
	id, named := parseID(idOfAside(base))
	if !named {
		return
	}
	names := slices.DeleteFunc(slices.Clone(s.asideNamesLocked(id)), func(name string) bool { return name == base })
	if len(names) == 0 {
		delete(s.asideByID, id)
	} else {
		s.asideByID[id] = &asideCopies{names: names}
	}
}

func (s *Store) asideNamesLocked(id ID) []string {
	if c := s.asideByID[id]; c != nil {
		return c.names
	}
	return nil
}

func (s *Store) asideReader(base string) ReadFunc { return s.readerOf(path.Join(s.dir, base)) }
