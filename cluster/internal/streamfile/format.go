package streamfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/crc64"
	"io"
	"math"
	"sort"
	"syscall"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
)

const (
	magic       = "WSF" // the next byte is the format
	format1     = 1
	format2     = 2
	headerBytes = 80
	summaryAt   = checksumAt - 24
	checksumAt  = headerBytes - 8
	indexEntry  = 24

	// blockTarget is the size at which a block ends. It is part of the format, because all replicas must write the same bytes.
	blockTarget = 32 << 10
	// chunkHeadMax is the largest encoding of a chunk's count, time and length.
	chunkHeadMax = 2*binary.MaxVarintLen32 + binary.MaxVarintLen64
	// maxBlocks and maxBlockBytes limit what a reader allocates for an index and for a block.
	maxBlocks     = 1 << 20
	maxBlockBytes = 1<<30 + 2*chunkHeadMax
)

var (
	// ErrMissing means that this node does not have the file.
	ErrMissing = errors.New("stream segment file is missing")
	// ErrCorrupt means that a part of the file is unreadable or does not match its checksum.
	ErrCorrupt = errors.New("stream segment file is corrupt")

	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	le         = binary.LittleEndian
)

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

// ID identifies a file by its content.
type ID struct {
	Group       uint64
	Queue       queue.ID
	First, Last uint64
	Size        uint64
	Checksum    uint64
}

// IDOf returns the ID of a segment's file.
func IDOf(group uint64, s *queue.Segment) ID {
	return ID{Group: group, Queue: s.Queue, First: s.First, Last: s.Last, Size: s.Size, Checksum: s.Checksum}
}

const nameFormat = "%d-%d-%d-%d-%d-%016x"

// String returns the file's name without its extension.
func (id ID) String() string {
	return fmt.Sprintf(nameFormat, id.Group, uint64(id.Queue), id.First, id.Last, id.Size, id.Checksum)
}

func parseID(name string) (id ID, ok bool) {
	_, err := fmt.Sscanf(name, nameFormat, &id.Group, (*uint64)(&id.Queue), &id.First, &id.Last, &id.Size, &id.Checksum)
	return id, err == nil && id.String() == name
}

// IsPartOf reports whether a salvage has cut the file from another one. It recognizes only parts of format 2, which inherit the key.
func (id ID) IsPartOf(whole ID) bool {
	inside := whole.First <= id.First && id.Last <= whole.Last && id.Last-id.First < whole.Last-whole.First
	return inside && id.Group == whole.Group && id.Queue == whole.Queue && id.key() == whole.key()
}

// summary is the part of a header that the file's name does not repeat.
type summary struct {
	total          uint64 // format 1: the size of the bodies; format 2: the number of chunks
	oldest, newest int64
}

// summaryOf returns the summary of a segment's file of format 1.
func summaryOf(s *queue.Segment) summary { return summary{s.Bytes, s.Oldest, s.Newest} }

// header returns the header of a file, and computes its checksum. Of the ID's checksum, it uses only the key of format 2.
func (s summary) header(format byte, id ID, entries []byte) []byte {
	b := le.AppendUint32(append(append(make([]byte, 0, headerBytes), magic...), format), uint32(len(entries)/indexEntry))
	b = appendUint64s(b, id.Group, uint64(id.Queue), id.First, id.Last, id.Size, s.total, uint64(s.oldest), uint64(s.newest))
	return le.AppendUint64(b, checksum(id, b, entries))
}

func checksum(id ID, header, entries []byte) uint64 {
	if header[len(magic)] == format2 {
		return uint64(id.key())<<32 | uint64(crc32.Update(crc32.Checksum(header[:checksumAt], castagnoli), castagnoli, entries))
	}
	table := crc64.MakeTable(crc64.ECMA)
	return crc64.Update(crc64.Checksum(header[:checksumAt], table), table, entries)
}

func appendUint64s(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = le.AppendUint64(dst, n)
	}
	return dst
}

// Block describes one block of a file. When a file of format 2 is salvaged, each chunk counts as a block.
type Block struct {
	Offset, Size int64
	First, Next  uint64 // the block covers the sequence numbers from First to Next-1; it may begin with a gap, but ends with a message
	Newest       int64  // latest append time, in Unix nanoseconds
	CRC          uint32 // format 1: the CRC-32C of the block's bytes; format 2: see chunkHead.fold

	binding binding // zero in format 1
}

func (b *Block) chunked() bool { return b.binding != binding{} }

// appendEntry appends the block's entry to the index of a file that starts at the given sequence number.
func (b *Block) appendEntry(dst []byte, first uint64) []byte {
	dst = le.AppendUint32(le.AppendUint64(dst, uint64(b.Offset)), uint32(b.First-first))
	return le.AppendUint64(le.AppendUint32(dst, b.CRC), uint64(b.Newest))
}

// index is the verified list of a file's blocks.
type index struct {
	id      ID
	binding binding // zero in format 1
	entries []byte
}

func (x *index) blocks() int { return len(x.entries) / indexEntry }

func (x *index) block(i int) Block {
	e := x.entries[i*indexEntry:]
	b := Block{Offset: int64(le.Uint64(e)), First: x.id.First + uint64(le.Uint32(e[8:])), CRC: le.Uint32(e[12:]), Newest: int64(le.Uint64(e[16:]))}
	b.Size, b.Next, b.binding = int64(x.id.Size)-int64(len(x.entries))-b.Offset, x.id.Last+1, x.binding
	if next := e[indexEntry:]; len(next) > 0 {
		b.Size, b.Next = int64(le.Uint64(next))-b.Offset, x.id.First+uint64(le.Uint32(next[8:]))
	}
	return b
}

// find returns the first block that ends after seq, or the number of blocks if there is none.
func (x *index) find(seq uint64) int {
	return sort.Search(x.blocks(), func(i int) bool { return x.block(i).Next > seq })
}

// readFull reads from a file. It reports a short file and an unreadable sector as corruption.
func readFull(f io.ReaderAt, p []byte, offset int64) error {
	n, err := f.ReadAt(p, offset)
	switch {
	case n == len(p):
		return nil
	case errors.Is(err, io.EOF), errors.Is(err, syscall.EIO):
		return fmt.Errorf("%w: read %d bytes at offset %d: %w", ErrCorrupt, len(p), offset, err)
	}
	return err
}

func idInHeader(header []byte) ID {
	return ID{
		Group: le.Uint64(header[8:]), Queue: queue.ID(le.Uint64(header[16:])), First: le.Uint64(header[24:]), Last: le.Uint64(header[32:]),
		Size: le.Uint64(header[40:]), Checksum: le.Uint64(header[checksumAt:]),
	}
}

// readIndex reads the header and the index, and checks that they belong to id.
func readIndex(id ID, read ReadFunc) (*index, error) {
	header := make([]byte, headerBytes)
	if err := read(header, 0); err != nil {
		return nil, err
	}
	format, blocks := header[len(magic)], uint64(le.Uint32(header[4:]))
	switch {
	case string(header[:len(magic)]) != magic || (format != format1 && format != format2) || idInHeader(header) != id:
		return nil, corrupt("the header does not match the name")
	case blocks == 0 || blocks > maxBlocks || id.Size > math.MaxInt64 || headerBytes+blocks*indexEntry > id.Size:
		return nil, corrupt("invalid number of blocks: %d", blocks)
	}
	x := &index{id: id, entries: make([]byte, blocks*indexEntry)}
	if format == format2 {
		x.binding = id.binding()
	}
	if err := read(x.entries, int64(id.Size)-int64(len(x.entries))); err != nil {
		return nil, err
	}
	if checksum(id, header, x.entries) != id.Checksum {
		return nil, corrupt("the index does not match its checksum")
	}
	end := Block{Offset: headerBytes, First: id.First}
	for i := range x.blocks() {
		b := x.block(i)
		if b.Offset != end.Offset || b.First != end.First || b.Size <= 0 || b.Size > maxBlockBytes || b.Next <= b.First {
			return nil, corrupt("invalid index entry %d", i)
		}
		end = Block{Offset: b.Offset + b.Size, First: b.Next}
	}
	return x, nil
}

// appendChunks verifies the block's bytes, and appends its chunks that end at or after from to dst. The chunks point into data, and are in
// the form in which they are stored. In format 2, it appends the chunks before a corrupt one, and also returns the error.
func (b *Block) appendChunks(dst []queue.StreamChunk, data []byte, from uint64) ([]queue.StreamChunk, error) {
	if b.chunked() {
		return b.appendChunks2(dst, data, from)
	}
	if crc32.Checksum(data, castagnoli) != b.CRC {
		return dst, b.mismatch()
	}
	chunks, next, at := dst, b.First, int64(0)
	for len(data) > 0 {
		gap, n := cutGap(data)
		if gap >= b.Next-next {
			return dst, corrupt("invalid gap in the block at offset %d", b.Offset)
		}
		next += gap
		r := varint.NewReader(data[n:])
		count, delta, messages := r.Uvarint(), r.Varint(), r.Bytes()
		if r.Failed() || count == 0 || count > min(b.Next-next, math.MaxUint32) {
			return dst, corrupt("invalid chunk in the block at offset %d", b.Offset)
		}
		at += delta
		if next+count > from {
			chunks = append(chunks, queue.StreamChunk{First: next, Count: uint32(count), At: at, Data: messages})
		}
		data, next = r.Rest(), next+count
	}
	if next != b.Next {
		return dst, corrupt("the block at offset %d has too few messages", b.Offset)
	}
	return chunks, nil
}

// cutGap returns the number of unused sequence numbers before the chunk at the start of data, and the size of their encoding.
func cutGap(data []byte) (gap uint64, size int) {
	if data[0] != 0 {
		return 0, 0
	}
	gap, n := binary.Uvarint(data[1:])
	if n <= 0 {
		return 0, 0 // the caller refuses a chunk without messages
	}
	return gap, 1 + n
}

func (b *Block) mismatch() error {
	return corrupt("the block at offset %d does not match its checksum", b.Offset)
}
