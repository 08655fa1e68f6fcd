package certs

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// retryInterval limits how often handshakes repeat a failed load of unchanged files.
	retryInterval = time.Second
	// digestBytesMax is the size of the largest file whose content Refresh compares.
	digestBytesMax = 1 << 20
)

// Contents is what was loaded from a Source's files.
type Contents interface{ Items(Files) []Item }

// Source holds the contents of a set of files, and reloads them when they change. A failed load never replaces working contents, and is
// repeated until it succeeds.
type Source[T Contents] struct {
	files  Files
	load   func(previous *T) (*T, error)
	logger *slog.Logger

	loading sync.Mutex // serializes loads
	last    atomic.Pointer[attempt[T]]
}

// attempt is the state after a load. It is immutable.
type attempt[T any] struct {
	contents *T
	failure  string
	at       time.Time // when the load ended
	stamps   []os.FileInfo
	digest   string
}

func (a *attempt[T]) retryDue() bool { return a.failure != "" && time.Since(a.at) >= retryInterval }

// Open loads the files. load gets the contents in use, which are nil at first. If it returns contents along with an error, they are used,
// and the error is reported. Open fails only if there are no contents. logger may be nil.
func Open[T Contents](files Files, logger *slog.Logger, load func(previous *T) (*T, error)) (*Source[T], error) {
	logger = cmp.Or(logger, slog.New(slog.DiscardHandler))
	s := &Source[T]{files: files, load: load, logger: logger}
	first, err := s.attempt(nil)
	if first.contents == nil {
		return nil, err
	}
	if err != nil {
		logger.Warn("cannot load all TLS files", "certificate", files.Name(), "error", err)
	}
	s.last.Store(first)
	return s, nil
}

// attempt notes the files' versions before it loads them, so that a change during the load causes another one.
func (s *Source[T]) attempt(previous *T) (*attempt[T], error) {
	a := &attempt[T]{contents: previous, stamps: s.files.stamps(), digest: s.files.digest()}
	contents, err := s.load(previous)
	a.at = time.Now()
	if contents != nil {
		a.contents = contents
	}
	if err != nil {
		a.failure = err.Error()
	}
	return a, err
}

// Current returns the contents for a new handshake. It returns the same pointer until they are reloaded. It waits for the load of
// changed files, but not for another goroutine's retry.
func (s *Source[T]) Current() *T {
	s.reloadIf(s.changed)
	if s.last.Load().retryDue() && s.loading.TryLock() {
		defer s.loading.Unlock()
		s.reloadLocked((*attempt[T]).retryDue)
	}
	return s.last.Load().contents
}

// Refresh implements Holder. Unlike Current, it also notices a file that was rewritten with the same size and time.
func (s *Source[T]) Refresh() {
	s.reloadIf(func(a *attempt[T]) bool { return a.failure != "" || s.changed(a) || a.digest != s.files.digest() })
}

func (s *Source[T]) changed(since *attempt[T]) bool {
	return !slices.EqualFunc(since.stamps, s.files.stamps(), sameVersion)
}

func (s *Source[T]) reloadIf(due func(*attempt[T]) bool) {
	if !due(s.last.Load()) {
		return
	}
	s.loading.Lock()
	defer s.loading.Unlock()
	s.reloadLocked(due)
}

func (s *Source[T]) reloadLocked(due func(*attempt[T]) bool) {
	last := s.last.Load()
	if !due(last) {
		return
	}
	next, err := s.attempt(last.contents)
	s.last.Store(next)
	if err == nil {
		s.logger.Info("TLS files reloaded", "certificate", s.files.Name())
	} else if next.failure != last.failure {
		s.logger.Error("cannot reload TLS files; keeping the previous ones and retrying", "certificate", s.files.Name(), "error", err)
	}
}

// Status implements Holder.
func (s *Source[T]) Status() []Status {
	if s.files.Name() == "" {
		return nil
	}
	last := s.last.Load()
	return []Status{{Files: s.files, Items: (*last.contents).Items(s.files), Error: last.failure}}
}

// paths returns everything whose change causes a reload.
func (f Files) paths() []string {
	paths := slices.DeleteFunc([]string{f.Cert, f.Key, f.CA}, func(path string) bool { return path == "" })
	for _, dir := range f.Dirs {
		if files, err := filesIn(dir); err == nil { // otherwise the paths differ, and the load reports the error
			paths = append(append(paths, dir), files...)
		}
	}
	return paths
}

func (f Files) stamps() (stamps []os.FileInfo) {
	for _, path := range f.paths() {
		if info, err := os.Stat(path); err == nil {
			stamps = append(stamps, info)
		}
	}
	return stamps
}

func sameVersion(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size() && a.Mode() == b.Mode()
}

func (f Files) digest() string {
	h := sha256.New()
	for _, path := range f.paths() {
		text, err := ReadFile(path, digestBytesMax)
		fmt.Fprintln(h, len(text), err != nil)
		h.Write(text)
	}
	return string(h.Sum(nil))
}
