// Package spill stores transient queues' messages on disk when memory runs low.
//
// Messages are written in log order to immutable files. The files are never synced, because they are useless after the process exits. No
// other process reads them, so they have no header and no format version. A file is a sequence of blocks. Only the position and checksum of
// each block stay in memory: about 40 bytes per 64 KiB of messages.
//
// The store does not track which messages are still needed. It calls a Live function to decide which files to delete or compact.
package spill

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/queue"
)

var (
	// ErrNotFound means that the message was never stored, or was removed after it was settled.
	ErrNotFound = errors.New("message is not on disk")
	// ErrCorrupt means that a block failed its checksum.
	ErrCorrupt = errors.New("checksum mismatch")
)

// Extension is the file name extension of spill files.
const Extension = ".spill"

// Disk is the directory that holds the files.
type Disk interface {
	Create(name string) (io.WriteCloser, error)
	// ReadAt fills p from the file or returns an error.
	ReadAt(name string, p []byte, offset int64) error
	Remove(name string) error
}

// Store holds spilled messages. Read and Bytes may be called from any goroutine. All other
// methods must be called from one goroutine at a time.
type Store struct {
	disk    Disk
	bytes   atomic.Uint64
	cache   cache
	created uint64 // number of files ever created; used to name the next file

	mu    sync.RWMutex // read-locked during a disk read, so that the file is not removed meanwhile
	files []*file      // sorted in log order; an entry never spans two files
}

// file is the in-memory index of one file.
type file struct {
	name        string
	first, last uint64 // indexes of the first and last entry
	blocks      []block
	size        int64
}

// New returns an empty store.
func New(disk Disk) *Store { return &Store{disk: disk} }

// Bytes returns the total size of the files.
func (s *Store) Bytes() uint64 { return s.bytes.Load() }

// Append writes a new file with the messages added by the fill callback. The messages must be in log order, and must be newer than all
// stored entries. If Append fails, the store is unchanged.
func (s *Store) Append(fill func(add Add) error) error {
	f, err := s.write(fill)
	if err != nil || f == nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files = append(s.files, f)
	s.bytes.Add(uint64(f.size))
	return nil
}

// Read returns the bytes of a message stored by Append. The caller owns the result.
func (s *Store) Read(ref queue.Ref) ([]byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	i := s.search(ref.Index)
	if i == len(s.files) {
		return nil, ErrNotFound
	}
	f := s.files[i]
	n := sort.Search(len(f.blocks), func(n int) bool { return compare(f.blocks[n].first, ref) > 0 })
	if n == 0 {
		return nil, ErrNotFound
	}
	b := &f.blocks[n-1]
	data, err := s.load(f, b)
	if err != nil {
		return nil, err
	}
	message, found := b.find(data, ref)
	switch {
	case !found:
		return nil, ErrNotFound
	case b.count > 1:
		return bytes.Clone(message), nil // copy the message, or a small delivery would keep the whole block in memory
	}
	return message, nil
}

// load returns the verified content of a block.
func (s *Store) load(f *file, b *block) ([]byte, error) {
	key := cacheKey{f.name, b.offset}
	if data := s.cache.get(key); data != nil {
		return data, nil
	}
	data := make([]byte, b.size)
	err := s.disk.ReadAt(f.name, data, b.offset)
	if err == nil && crc32.Checksum(data, castagnoli) != b.checksum {
		err = ErrCorrupt
	}
	if err != nil {
		return nil, &ReadError{File: f.name, Offset: b.offset, Err: err}
	}
	if b.count > 1 {
		s.cache.put(key, data)
	}
	return data, nil
}

// ReadError means that a stored message could not be read back.
type ReadError struct {
	File   string
	Offset int64
	Err    error
}

func (e *ReadError) Error() string {
	return fmt.Sprintf("read spill file %s at offset %d: %v", e.File, e.Offset, e.Err)
}

func (e *ReadError) Unwrap() error { return e.Err }

// search returns the position of the first file that ends at or after the given entry index.
func (s *Store) search(index uint64) int {
	return sort.Search(len(s.files), func(i int) bool { return s.files[i].last >= index })
}

// replace swaps file i for its compacted version, or just drops it if compacted is nil. It deletes the old file from disk.
func (s *Store) replace(i int, compacted *file) error {
	old := s.files[i]
	s.mu.Lock()
	if compacted != nil {
		s.files[i] = compacted
		s.bytes.Add(uint64(compacted.size))
	} else {
		s.files = slices.Delete(s.files, i, i+1)
	}
	s.bytes.Add(-uint64(old.size))
	s.mu.Unlock()
	if len(s.files) == 0 {
		s.cache.clear()
	}
	return s.disk.Remove(old.name)
}

// Clear removes all files.
func (s *Store) Clear() (err error) {
	for len(s.files) > 0 {
		err = cmp.Or(err, s.replace(len(s.files)-1, nil))
	}
	return err
}

func compare(a, b queue.Ref) int {
	return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Ordinal, b.Ordinal))
}
