package streamfile

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
)

// This file encodes and decodes the chunks of format 2.

const (
	chunkMagic = "\xf7\xc2"
	// maxHeadBytes is an upper bound for the size of a chunk's header.
	maxHeadBytes = 64
	// maxChunkBytes limits the size of a chunk in message form, unless it has only one entry. It is part of the format.
	maxChunkBytes = 1 << 20
)

// newKey returns the key of a pending segment's file. Every replica computes the same key, but a publisher cannot predict it, because the
// times are in nanoseconds.
func newKey(group uint64, s *queue.Segment) uint32 {
	sum := sha256.Sum256(appendUint64s(nil, group, uint64(s.Queue), s.First, s.Last, uint64(s.Oldest), uint64(s.Newest)))
	return le.Uint32(sum[:])
}

// key returns the key of a file of format 2.
func (id ID) key() uint32 { return uint32(id.Checksum >> 32) }

// binding ties chunks to one file.
type binding struct {
	first uint64 // the file's first sequence number
	seed  uint32 // initial value for the CRC of each chunk's header
}

func (id ID) binding() binding {
	return binding{id.First, crc32.Checksum(appendUint64s(nil, id.Group, uint64(id.Queue), id.First, uint64(id.key())), castagnoli)}
}

// chunkHead is the header of a chunk.
type chunkHead struct {
	offset                              int64  // where the chunk belongs in the file
	first, gap                          uint64 // gap is the number of unused sequence numbers before first
	at                                  int64
	headBytes, dataBytes, envelopeBytes int64
	count                               uint32
	crc, dataCRC, envelopeCRC           uint32
	entries                             uint16 // 0 for the message form
}

func (h *chunkHead) size() int64  { return h.headBytes + h.dataBytes + h.envelopeBytes }
func (h *chunkHead) next() uint64 { return h.first + uint64(h.count) }

// follows reports whether the chunk belongs at an offset, after a chunk that ends before a sequence number.
func (h *chunkHead) follows(offset int64, next uint64) bool {
	return h.offset == offset && h.first-h.gap == next
}

// appendHead encodes a header, and sets its size and its CRC.
func (f binding) appendHead(dst []byte, h *chunkHead) []byte {
	b := le.AppendUint32(le.AppendUint64(append(dst, chunkMagic...), uint64(h.at)), h.dataCRC)
	b = varint.AppendUvarints(b, uint64(h.offset), h.first-f.first, h.gap, uint64(h.count), uint64(h.dataBytes), uint64(h.entries))
	if h.entries > 0 {
		b = le.AppendUint32(binary.AppendUvarint(b, uint64(h.envelopeBytes)), h.envelopeCRC)
	}
	h.crc = crc32.Update(f.seed, castagnoli, b[len(dst):])
	b = le.AppendUint32(b, h.crc)
	h.headBytes = int64(len(b) - len(dst))
	return b
}

// parseHead decodes the header at the start of b. It returns false unless the header is intact and belongs to the file.
func (f binding) parseHead(b []byte, h *chunkHead) bool {
	r := varint.NewStrictReader(b)
	if string(r.Take(uint64(len(chunkMagic)))) != chunkMagic {
		return false
	}
	*h = chunkHead{at: int64(r.Uint64()), dataCRC: r.Uint32(), offset: int64(r.Uvarint())}
	h.first, h.gap, h.count, h.dataBytes = f.first+uint64(r.Uvarint32()), r.Uvarint(), r.Uvarint32(), int64(r.Uvarint32())
	entries := r.Uvarint()
	if entries > 0 {
		h.entries, h.envelopeBytes, h.envelopeCRC = uint16(entries), int64(r.Uvarint32()), r.Uint32()
	}
	covered := b[:len(b)-r.Len()]
	h.crc, h.headBytes = r.Uint32(), int64(len(covered))+4
	valid := h.offset >= headerBytes && h.gap <= h.first-f.first && h.count > 0 && entries <= math.MaxUint16 && h.size() <= maxBlockBytes
	return valid && !r.Failed() && crc32.Update(f.seed, castagnoli, covered) == h.crc
}

// open returns the chunk at the start of b, which must have all of it. The chunk points into b. The result is false if it is corrupt.
func (h *chunkHead) open(b []byte) (queue.StreamChunk, bool) {
	end := h.headBytes + h.dataBytes
	c := queue.StreamChunk{First: h.first, Count: h.count, At: h.at, Data: b[h.headBytes:end:end]}
	if h.entries > 0 {
		c.Entries, c.CRC, c.Envelopes = h.entries, h.dataCRC, b[end:h.size():h.size()]
	}
	return c, crc32.ChecksumIEEE(c.Data) == h.dataCRC && crc32.Checksum(c.Envelopes, castagnoli) == h.envelopeCRC
}

// fold adds a chunk to the checksum of its block. Each step is reversible, so a change to any one chunk changes the result.
func (h *chunkHead) fold(sum uint32) uint32 { return (sum<<13|sum>>19)*0x9e3779b1 + h.crc }

// appendChunks2 is appendChunks for format 2.
func (b *Block) appendChunks2(dst []queue.StreamChunk, data []byte, from uint64) ([]queue.StreamChunk, error) {
	chunks, offset, next, sum := dst, b.Offset, b.First, uint32(0)
	var h chunkHead
	for len(data) > 0 {
		if !b.binding.parseHead(data, &h) || !h.follows(offset, next) || h.size() > int64(len(data)) || h.next() > b.Next {
			return chunks, chunkMismatch(offset)
		}
		if h.next() > from {
			c, intact := h.open(data)
			if !intact {
				return chunks, chunkMismatch(offset)
			}
			chunks = append(chunks, c)
		}
		data, offset, next, sum = data[h.size():], offset+h.size(), h.next(), h.fold(sum)
	}
	if next != b.Next || sum != b.CRC {
		return dst, b.mismatch()
	}
	return chunks, nil
}

func chunkMismatch(offset int64) error {
	return corrupt("the chunk at offset %d does not match its checksum", offset)
}

// chunkIndex builds the index and the header of a file from its chunks, both for a new file and for a damaged one.
type chunkIndex struct {
	entries []byte
	block   Block // the last block
	weight  int64 // of the last block
	summary summary
}

// add appends a chunk that has the given size in message form. That size counts toward the limit of a block if it is the larger one,
// because readers convert whole blocks.
func (x *chunkIndex) add(file binding, h *chunkHead, messageBytes int) {
	weight := max(h.size(), int64(messageBytes))
	if len(x.entries) == 0 {
		x.summary.oldest, x.summary.newest = h.at, h.at
	}
	if len(x.entries) == 0 || x.weight+weight > blockTarget {
		x.block, x.weight = Block{Offset: h.offset, First: h.first - h.gap, Newest: h.at}, 0
	} else {
		x.entries = x.entries[:len(x.entries)-indexEntry]
	}
	x.block.CRC, x.block.Newest, x.weight = h.fold(x.block.CRC), max(x.block.Newest, h.at), x.weight+weight
	x.entries = x.block.appendEntry(x.entries, file.first)
	x.summary = summary{x.summary.total + 1, min(x.summary.oldest, h.at), max(x.summary.newest, h.at)}
}
