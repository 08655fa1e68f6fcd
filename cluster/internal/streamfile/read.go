package streamfile

import (
	"fmt"
	"sort"

	"github.com/warrenmq/warren/broker/queue"
)

// Entry is one message or sub-batch of a file.
type Entry struct {
	Encoded   []byte // immutable, in the form of queue.EncodedMessage
	First     uint64 // sequence number of the message, or of the sub-batch's first record
	At        int64  // append time, in Unix nanoseconds
	BlockSize int    // size of the allocation that Encoded points into
	FromDisk  bool
}

func (s *Store) openAt(id ID, seq uint64) (*file, *index, error) {
	if seq < id.First || seq > id.Last {
		return nil, nil, fmt.Errorf("%s: sequence number %d is not in the file", id, seq)
	}
	return s.open(id)
}

// Read appends the chunks from a sequence number on to into. It reads whole blocks: at least one, and more if they fit in maxBytes. The
// first chunk starts before from only if from is inside a sub-batch. After an error, into has no new chunks.
//
// Read, Seek and Entry fail with ErrMissing or ErrCorrupt if they cannot return verified data. A nil Store has no files.
func (s *Store) Read(id ID, from uint64, into *queue.StreamBuffer, maxBytes int) error {
	f, x, err := s.openAt(id, from)
	if err != nil {
		return err
	}
	first := x.find(from)
	start := x.block(first)
	end, size := first+1, start.Size
	for ; end < x.blocks(); end++ {
		more := x.block(end).Size
		if size+more > int64(maxBytes) {
			break
		}
		size += more
	}
	data, err := into.Alloc(int(size))
	if err != nil {
		return err
	}
	if err := s.readAt(f, data, start.Offset); err != nil {
		return s.failed(f, err)
	}
	chunks, had := into.Chunks, len(into.Chunks)
	for i := first; i < end && err == nil; i++ {
		b := x.block(i)
		chunks, err = b.AppendChunks(chunks, data[:b.Size])
		data = data[b.Size:]
	}
	if err != nil {
		err = s.failed(f, err)
		if len(chunks) == had {
			return err
		} // otherwise return the intact blocks, and let the next read report the corrupt one
	}
	skip := had
	for chunks[skip].Next() <= from {
		skip++
	}
	if err := chunks[skip].SkipTo(from); err != nil {
		return s.failed(f, fmt.Errorf("%w: %w", ErrCorrupt, err))
	}
	if skip > had {
		chunks = append(chunks[:had], chunks[skip:]...)
	}
	into.Chunks = chunks
	return nil
}

// Seek returns the first sequence number, not below from, whose message was appended at or after a time in Unix nanoseconds.
// It scans the index, because clock skew between leaders can put times out of order.
func (s *Store) Seek(id ID, from uint64, at int64) (seq uint64, found bool, err error) {
	f, x, err := s.open(id)
	if err != nil {
		return 0, false, err
	}
	for i := x.find(from); i < x.blocks(); i++ {
		b := x.block(i)
		if b.Newest < at {
			continue
		}
		if b.Size > 2*blockTarget { // the block is one large entry, so the index has its time; the result may be in a gap just before it
			return max(b.First, from), true, nil
		}
		chunks, err := s.readBlock(f, &b)
		if err != nil {
			return 0, false, err
		}
		for _, c := range chunks {
			if c.At >= at && c.Next() > from {
				return max(c.First, from), true, nil
			}
		}
	}
	return 0, false, nil
}

func (s *Store) readBlock(f *file, b *Block) ([]queue.StreamChunk, error) {
	data := make([]byte, b.Size)
	if err := s.readAt(f, data, b.Offset); err != nil {
		return nil, s.failed(f, err)
	}
	chunks, err := b.AppendChunks(nil, data)
	if err != nil {
		return nil, s.failed(f, err)
	}
	return chunks, nil
}

type blockKey struct {
	file  *file
	block int
}

// parsedBlock is a block with one chunk for each entry.
type parsedBlock struct{ entries []queue.StreamChunk }

// parsedEntryBytes is the size of a queue.StreamChunk.
const parsedEntryBytes = 48

// Entry returns the entry that holds a sequence number.
// It caches the block, so that reading consecutive messages reads and parses each block once.
func (s *Store) Entry(id ID, seq uint64) (Entry, error) {
	f, x, err := s.openAt(id, seq)
	if err != nil {
		return Entry{}, err
	}
	key := blockKey{f, x.find(seq)}
	b := x.block(key.block)
	s.mu.Lock()
	parsed, cached := s.blocks.get(key)
	s.mu.Unlock()
	if !cached {
		if parsed, err = s.parseBlock(f, &b); err != nil {
			return Entry{}, err
		}
		if cost := int(b.Size) + cap(parsed.entries)*parsedEntryBytes + cacheOverhead; cost <= s.blocks.limit {
			s.mu.Lock()
			s.blocks.put(key, parsed, cost)
			s.mu.Unlock()
		}
	}
	e := &parsed.entries[sort.Search(len(parsed.entries), func(i int) bool { return parsed.entries[i].Next() > seq })]
	if e.First > seq {
		return Entry{}, fmt.Errorf("%s: sequence number %d is unused", id, seq)
	}
	return Entry{Encoded: e.Data, First: e.First, At: e.At, BlockSize: int(b.Size), FromDisk: !cached}, nil
}

func (s *Store) parseBlock(f *file, b *Block) (*parsedBlock, error) {
	chunks, err := s.readBlock(f, b)
	if err != nil {
		return nil, err
	}
	parsed := &parsedBlock{}
	var cursor queue.StreamCursor
	for _, c := range chunks {
		cursor.Reset(&c)
		for data := c.Data; cursor.Advance(); {
			rest := cursor.Rest()
			n := len(data) - len(rest.Data)
			parsed.entries = append(parsed.entries, queue.StreamChunk{First: cursor.Seq, Count: uint32(rest.First - cursor.Seq), At: c.At, Data: data[:n:n]})
			data = rest.Data
		}
		if err := cursor.Err(); err != nil {
			return nil, s.failed(f, fmt.Errorf("%w: %w", ErrCorrupt, err))
		}
	}
	return parsed, nil
}
