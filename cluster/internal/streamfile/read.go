package streamfile

import (
	"fmt"
	"math"
	"slices"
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

// Read appends the chunks from a sequence number on to into. It reads whole blocks: at least one, and more if they fit in maxBytes. The
// first chunk starts before from only with into.Whole, or if from is inside a sub-batch. After an error, into has no new chunks.
func (c Copy) Read(from uint64, into *queue.StreamBuffer, maxBytes int) error {
	if err := c.check(from); err != nil {
		return err
	}
	x := c.index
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
	data, err := c.source.Load(start.Offset, size, into)
	if err != nil {
		return err
	}
	chunks, had := into.Chunks, len(into.Chunks)
	var b Block
	for i := first; len(data) > 0 && err == nil; i++ {
		b = x.block(i)
		chunks, err = b.appendChunks(chunks, data[:b.Size], from)
		data = data[b.Size:]
	}
	if err != nil {
		err = c.source.Corrupt(b, err)
		if len(chunks) == had {
			return err
		} // otherwise return the intact chunks, and let the next read report the corrupt one
	}
	if !into.Whole {
		// The message form is usually a little larger than the wire form, but it can be many times as large.
		n, err := toMessages(chunks[had:], 2*max(maxBytes, blockTarget), into.Alloc)
		if err != nil {
			return c.malformed(start, err)
		}
		if err := chunks[had].SkipTo(from); err != nil {
			return c.malformed(start, err)
		}
		chunks = chunks[:had+n]
	}
	into.Chunks = chunks
	return nil
}

// toMessages converts chunks to message form in place, with one call of alloc. It returns their number, which is less than all if the
// converted ones would take more than maxBytes, but at least one.
func toMessages(chunks []queue.StreamChunk, maxBytes int, alloc func(int) ([]byte, error)) (n int, err error) {
	size, wire := 0, false
	for ; n < len(chunks); n++ {
		if c := &chunks[n]; c.Entries > 0 {
			if c.MessageBytes() > maxChunkBytes {
				return 0, fmt.Errorf("%w: a chunk of %d bytes in message form", queue.ErrMalformed, c.MessageBytes())
			}
			if n > 0 && size+c.MessageBytes() > maxBytes {
				break
			}
			size, wire = size+c.MessageBytes(), true
		}
	}
	if !wire {
		return n, nil
	}
	space, err := alloc(size)
	for i := 0; i < n && err == nil; i++ {
		if c := &chunks[i]; c.Entries > 0 {
			*c, err = c.ToMessages(space)
			space = space[len(c.Data):]
		}
	}
	return n, err
}

// Seek returns the first sequence number, not below from, whose message was appended at or after a time in Unix nanoseconds.
// It scans the index, because clock skew between leaders can put times out of order.
func (c Copy) Seek(from uint64, at int64) (seq uint64, found bool, err error) {
	x := c.index
	for i := x.find(from); i < x.blocks(); i++ {
		b := x.block(i)
		if b.Newest < at {
			continue
		}
		if b.Size > 2*blockTarget { // the block is one large chunk, so the index has its time; the result may be in a gap just before it
			return max(b.First, from), true, nil
		}
		chunks, err := c.readBlock(&b)
		if err != nil {
			return 0, false, err
		}
		for _, chunk := range chunks {
			if chunk.At >= at && chunk.Next() > from {
				return max(chunk.First, from), true, nil
			}
		}
	}
	return 0, false, nil
}

func (c Copy) readBlock(b *Block) ([]queue.StreamChunk, error) {
	data, err := c.source.Load(b.Offset, b.Size, new(queue.StreamBuffer))
	if err != nil {
		return nil, err
	}
	chunks, err := b.appendChunks(nil, data, 0)
	if err != nil {
		return nil, c.source.Corrupt(*b, err)
	}
	return chunks, nil
}

type blockKey struct {
	id    ID
	file  *file // nil for a copy outside the store
	block int
}

// parsedBlock is a block in message form, with the position of each entry.
type parsedBlock struct {
	chunks  []queue.StreamChunk
	entries []parsedEntry
	bytes   int // the memory that the chunks point into
}

type parsedEntry struct {
	chunk      uint32
	next       uint32 // the sequence number after the entry, minus the block's first
	start, end uint32 // in the chunk's data
}

// The sizes of a parsedEntry and of a queue.StreamChunk.
const (
	parsedEntryBytes = 16
	parsedChunkBytes = 80
)

// EntryOf returns the entry of a copy that holds a sequence number.
// It caches the block, so that reading consecutive messages reads and parses each block once.
func (s *Store) EntryOf(from Copy, seq uint64) (_ Entry, err error) {
	if err := from.check(seq); err != nil {
		return Entry{}, err
	}
	x := from.index
	key := blockKey{x.id, from.file, x.find(seq)}
	b := x.block(key.block)
	s.mu.Lock()
	parsed, cached := s.blocks.get(key)
	s.mu.Unlock()
	if !cached {
		if parsed, err = from.parseBlock(&b); err != nil {
			return Entry{}, err
		}
		cost := parsed.bytes + cap(parsed.chunks)*parsedChunkBytes + cap(parsed.entries)*parsedEntryBytes + cacheOverhead
		if cost <= s.blocks.limit {
			s.mu.Lock()
			s.blocks.put(key, parsed, cost)
			s.mu.Unlock()
		}
	}
	i := sort.Search(len(parsed.entries), func(i int) bool { return b.First+uint64(parsed.entries[i].next) > seq })
	e := parsed.entries[i]
	c := &parsed.chunks[e.chunk]
	first := c.First
	if first > seq {
		return Entry{}, fmt.Errorf("%s: sequence number %d is unused", x.id, seq)
	}
	if e.start > 0 {
		first = b.First + uint64(parsed.entries[i-1].next)
	}
	return Entry{Encoded: c.Data[e.start:e.end:e.end], First: first, At: c.At, BlockSize: parsed.bytes, FromDisk: !cached}, nil
}

func (c Copy) parseBlock(b *Block) (*parsedBlock, error) {
	chunks, err := c.readBlock(b)
	if err != nil {
		return nil, err
	}
	parsed := &parsedBlock{chunks: chunks}
	if slices.ContainsFunc(chunks, func(c queue.StreamChunk) bool { return c.Entries == 0 }) {
		parsed.bytes = int(b.Size)
	}
	_, err = toMessages(chunks, math.MaxInt, func(n int) ([]byte, error) {
		parsed.bytes += n
		return allocBlock(n)
	})
	var cursor queue.StreamCursor
	for i := 0; i < len(chunks) && err == nil; i++ {
		e := parsedEntry{chunk: uint32(i)}
		for cursor.Reset(&chunks[i]); cursor.Advance(); {
			rest := cursor.Rest()
			e.next, e.start, e.end = uint32(rest.First-b.First), e.end, uint32(len(chunks[i].Data)-len(rest.Data))
			parsed.entries = append(parsed.entries, e)
		}
		err = cursor.Err()
	}
	if err != nil {
		return nil, c.malformed(*b, err)
	}
	return parsed, nil
}

// allocBlock returns the space for converting the chunks of one block.
func allocBlock(n int) ([]byte, error) {
	if n > maxChunkBytes {
		return nil, fmt.Errorf("%w: a block of %d bytes in message form", queue.ErrMalformed, n)
	}
	return make([]byte, n), nil
}
