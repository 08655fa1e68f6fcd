package streamfile

import (
	"errors"
	"fmt"
	"sort"

	"github.com/warrenmq/warren/broker/queue"
)

// Source supplies the unverified bytes of one copy of a file.
type Source interface {
	// Load returns the whole blocks in a range, or only the first ones, but at least one. The memory comes from into.Alloc, or is immutable
	// and counted with into.Retain.
	Load(offset, size int64, into *queue.StreamBuffer) ([]byte, error)
	// Corrupt is called when a block has failed its verification. It returns the error to report.
	Corrupt(b Block, err error) error
}

// Copy reads one copy of a file, and verifies every byte that it returns. Its methods fail with an error of the Source.
type Copy struct {
	index  *index
	source Source
	file   *file // nil unless the copy is in a Store
}

// Index is the verified list of a file's blocks. It is immutable.
type Index struct{ index }

// ReadIndex reads a file's header and index, and checks that they belong to id.
func ReadIndex(id ID, read ReadFunc) (*Index, error) {
	x, err := readIndex(id, read)
	if err != nil {
		return nil, err
	}
	return &Index{*x}, nil
}

// Bytes returns the memory that the index takes.
func (x *Index) Bytes() int64 { return int64(len(x.entries) + cacheOverhead) }

// Start returns the offset of the first block.
func (x *Index) Start() int64 { return headerBytes }

// Span returns the size of the whole blocks that start at a block's offset and fit in maxBytes. It covers at least one block, and is 0
// after the last one.
func (x *Index) Span(offset, maxBytes int64) int64 {
	end := int64(x.id.Size) - int64(len(x.entries))
	if end-offset <= maxBytes {
		return end - offset
	}
	b := x.block(sort.Search(x.blocks(), func(i int) bool { return x.block(i).Offset > offset+maxBytes }) - 1)
	if b.Offset == offset {
		return b.Size
	}
	return b.Offset - offset
}

// BlockEnd returns the last sequence number of the block that holds seq, which must be in the file's range.
func (x *Index) BlockEnd(seq uint64) uint64 { return x.block(x.find(seq)).Next - 1 }

// Copy returns a reader for a copy of the indexed file.
func (x *Index) Copy(source Source) Copy { return Copy{index: &x.index, source: source} }

// check fails unless a sequence number is in the file's range.
func (c Copy) check(seq uint64) error {
	if id := &c.index.id; seq < id.First || seq > id.Last {
		return fmt.Errorf("%s: sequence number %d is not in the file", id, seq)
	}
	return nil
}

// malformed reports a block as corrupt if err means that its verified bytes cannot be decoded. It returns other errors unchanged.
func (c Copy) malformed(b Block, err error) error {
	if !errors.Is(err, queue.ErrMalformed) {
		return err
	}
	return c.source.Corrupt(b, fmt.Errorf("%w: %w", ErrCorrupt, err))
}

// Load implements Source.
func (f *file) Load(offset, size int64, into *queue.StreamBuffer) ([]byte, error) {
	data, err := into.Alloc(int(size))
	if err != nil {
		return nil, err
	}
	if err := f.store.readAt(f, data, offset); err != nil {
		return nil, f.store.failed(f, err)
	}
	return data, nil
}

// Corrupt implements Source.
func (f *file) Corrupt(_ Block, err error) error { return f.store.failed(f, err) }

// Open returns a reader for a file of the store. It and its methods fail with ErrMissing or ErrCorrupt if they cannot return verified
// data. A nil Store has no files.
func (s *Store) Open(id ID) (Copy, error) {
	f, x, err := s.open(id)
	if err != nil {
		return Copy{}, err
	}
	return Copy{index: x, source: f, file: f}, nil
}

// Read opens a file and calls Copy.Read.
func (s *Store) Read(id ID, from uint64, into *queue.StreamBuffer, maxBytes int) error {
	c, err := s.Open(id)
	if err != nil {
		return err
	}
	return c.Read(from, into, maxBytes)
}

// Seek opens a file and calls Copy.Seek.
func (s *Store) Seek(id ID, from uint64, at int64) (seq uint64, found bool, err error) {
	c, err := s.Open(id)
	if err != nil {
		return 0, false, err
	}
	return c.Seek(from, at)
}

// Entry opens a file and calls EntryOf.
func (s *Store) Entry(id ID, seq uint64) (Entry, error) {
	c, err := s.Open(id)
	if err != nil {
		return Entry{}, err
	}
	return s.EntryOf(c, seq)
}
