package log

import (
	"encoding/binary"

	"github.com/hashicorp/raft"
)

const (
	// partialBytes is the size from which an entry gets block checksums. A smaller entry is always read whole.
	partialBytes = 8 << 10

	// The block size grows with the entry, so that the checksums of most entries take at most 4 * usualBlocks bytes.
	minCheckedBlock = 1 << 10
	maxCheckedBlock = 16 << 10
	usualBlocks     = 512
)

// checkedBlock returns the number of bytes that one checksum covers in a body of the given size.
func checkedBlock(size int) int {
	block := minCheckedBlock
	for block < maxCheckedBlock && size > usualBlocks*block {
		block *= 2
	}
	return block
}

// hasChecksums reports whether this release writes block checksums for an entry. Those of earlier releases have none.
func (h *head) hasChecksums() bool { return h.extBytes == 0 && h.bodyBytes >= partialBytes }

// checksumsHead returns the head of the record with the block checksums of the entry h, without the checksum of its own body.
//
// That record is a mark, because earlier releases skip a mark's body. They also expect the group of any record with a body to exist.
func (h *head) checksumsHead() head {
	size := int(h.bodyBytes)
	block := checkedBlock(size)
	blocks := (size + block - 1) / block
	return head{kind: kindMark, bodyBytes: uint32(4 * blocks), group: h.group, index: h.index, term: uint64(block)<<32 | uint64(h.bodyCRC)}
}

// encodeEntry returns the head of an entry's record. For a large entry, it also appends the record with the block checksums to dst. The
// caller must stamp that record and write it directly after the entry's record.
//
// A block's checksum covers the body from its start to the end of that block. The last one is therefore the checksum of the whole body,
// and the data is read only once.
func encodeEntry(dst []byte, group uint64, e *raft.Log) (head, []byte) {
	h := uncheckedHead(group, e)
	if !h.hasChecksums() {
		return entryHead(group, e), dst
	}
	start := len(dst)
	dst = append(dst, padding[:headBytes]...)
	block := checkedBlock(len(e.Data))
	for at := 0; at < len(e.Data); at += block {
		h.bodyCRC = seeded(h.bodyCRC, e.Data[at:min(at+block, len(e.Data))])
		dst = binary.LittleEndian.AppendUint32(dst, h.bodyCRC)
	}
	mark := h.checksumsHead()
	mark.bodyCRC = checksum(dst[start+headBytes:])
	mark.put(dst[start:])
	return h, append(dst, padding[:mark.size()-headBytes-int64(mark.bodyBytes)]...)
}

// blockChecksums holds one checksum for each block of an entry's body.
type blockChecksums struct {
	block int
	sums  []byte
}

// parseChecksums decodes the record in b. It returns false unless the record is intact and belongs to the entry h. The result points into b.
func parseChecksums(b []byte, seed uint32, h *head) (blockChecksums, bool) {
	got, ok := parseHead(b, seed)
	want := h.checksumsHead()
	want.bodyCRC, want.synced = got.bodyCRC, got.synced
	if !ok || got != want || len(b)-headBytes < int(got.bodyBytes) {
		return blockChecksums{}, false
	}
	sums := b[headBytes : headBytes+got.bodyBytes]
	return blockChecksums{block: checkedBlock(int(h.bodyBytes)), sums: sums}, checksum(sums) == got.bodyCRC
}

// match reports whether b is intact. b must consist of whole blocks, and start at the given offset in the body.
func (c *blockChecksums) match(b []byte, offset int) bool {
	before := uint32(0)
	if offset > 0 {
		before = binary.LittleEndian.Uint32(c.sums[4*(offset/c.block-1):])
	}
	return seeded(before, b) == binary.LittleEndian.Uint32(c.sums[4*((offset+len(b)-1)/c.block):])
}
