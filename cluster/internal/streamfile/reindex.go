package streamfile

import (
	"encoding/binary"
	"hash/crc32"
	"hash/crc64"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
)

// This file rebuilds the header and the index of a file of format 1 from its blocks. It guesses, and accepts only a guess that matches the
// file's checksum.
//
// A corrupt block gives the guess a wrong CRC. The checksum has 64 bits and is linear, so 32 of them can correct one CRC while the other
// 32 verify the rest, as strongly as a block's own CRC would. That holds only if the block is chosen beforehand, so it is always the last
// one, which a cut destroys first. Trying every block would multiply the chance of accepting corrupt messages by the number of blocks.

// rebuildIndex returns the file's header and index, or fails with ErrCorrupt.
func rebuildIndex(id ID, copies []ReadFunc, headers [][]byte, known []summary) (x *index, header []byte, err error) {
	known = slices.Clone(known)
	for _, h := range headers {
		s := summary{le.Uint64(h[summaryAt:]), int64(le.Uint64(h[summaryAt+8:])), int64(le.Uint64(h[summaryAt+16:]))}
		if !slices.Contains(known, s) {
			known = append(known, s)
		}
	}
	for i, read := range copies {
		stored, err := readUnverifiedIndex(id, read, headers[i])
		if err != nil {
			return nil, nil, err
		}
		guesses, err := guessIndexes(stored, read)
		if err != nil {
			return nil, nil, err
		}
		for _, g := range guesses {
			for _, s := range slices.Compact(append(g.summaries, known...)) {
				if x, header := g.prove(id, s); x != nil {
					return x, header, nil
				}
			}
		}
	}
	return nil, nil, corrupt("the index cannot be rebuilt")
}

// guess is an unverified index.
type guess struct {
	entries   []byte
	summaries []summary // as the blocks suggest
	cut       bool      // the last block is incomplete, so its time is unknown
}

// guessIndexes returns what the index of a copy may have been: the stored one, its plausible start with the rest taken from the blocks,
// or all taken from the blocks.
func guessIndexes(stored *index, read ReadFunc) ([]guess, error) {
	guesses := []guess{{entries: stored.entries}}
	var start []Block
	for i := range stored.blocks() - 1 {
		b := stored.block(i)
		if !stored.plausible(&b) {
			break
		}
		start = append(start, b)
	}
	// The end of a block comes from the next entry, so the last plausible block may end at the wrong place.
	for _, n := range slices.Compact([]int{len(start), max(len(start)-1, 0), 0}) {
		w := blockWalk{id: stored.id, window: window{read: read.readOrZero, end: int64(stored.id.Size)}, blocks: start[:n:n]}
		more, err := w.run()
		if err != nil {
			return nil, err
		}
		guesses = append(guesses, more...)
	}
	return guesses, nil
}

// prove returns the index and the header if the guess matches the file's checksum, after a correction of the last block's CRC.
func (g guess) prove(id ID, s summary) (*index, []byte) {
	if len(g.entries) == 0 {
		return nil, nil
	}
	entries := slices.Clone(g.entries)
	last := entries[len(entries)-12:] // the last block's CRC and time
	if g.cut {
		le.PutUint64(last[4:], uint64(s.newest))
	}
	correction := rewindCRC64(le.Uint64(s.header(format1, id, entries)[checksumAt:])^id.Checksum, len(last))
	if correction > math.MaxUint32 {
		return nil, nil
	}
	le.PutUint32(last, le.Uint32(last)^uint32(correction))
	header := s.header(format1, id, entries)
	x, err := readIndex(id, func(p []byte, offset int64) error {
		if offset == 0 {
			copy(p, header)
		} else {
			copy(p, entries)
		}
		return nil
	})
	if err != nil {
		return nil, nil
	}
	return x, header
}

// rewindCRC64 takes the difference of two CRCs, and returns the difference that it was a number of bytes earlier.
func rewindCRC64(difference uint64, bytes int) uint64 {
	for range 8 * bytes {
		if difference>>63 == 0 {
			difference <<= 1
		} else {
			difference = (difference^crc64.ECMA)<<1 | 1
		}
	}
	return difference
}

// blockWalk follows the chunks of a copy from head to head. It ignores corrupt messages, but cannot pass a corrupt head.
type blockWalk struct {
	id      ID
	window  window
	blocks  []Block
	summary summary

	offset int64 // of the next chunk
	next   uint64
	at     int64 // time of the previous chunk, or 0
}

// run continues after w.blocks, and returns the indexes that fit what it has seen.
func (w *blockWalk) run() ([]guess, error) {
	w.offset, w.next, w.summary = headerBytes, w.id.First, summary{oldest: math.MaxInt64, newest: math.MinInt64}
	known := len(w.blocks)
	if known > 0 {
		last := w.blocks[known-1]
		w.offset, w.next = last.Offset+last.Size, last.Next
	}
	for more := true; more && w.next <= w.id.Last; {
		var err error
		if more, err = w.step(); err != nil {
			return nil, err
		}
	}
	var entries []byte
	for _, b := range w.blocks {
		entries = b.appendEntry(entries, w.id.First)
	}
	if w.next > w.id.Last && w.offset+int64(len(entries)) == w.window.end {
		if known > 0 {
			return []guess{{entries: entries}}, nil
		}
		return []guess{{entries: entries, summaries: []summary{w.summary}}}, nil
	}
	// The walk has ended at the start of the file's last block, or inside it.
	lost := Block{Offset: w.offset, First: w.next}
	guesses := []guess{{entries: lost.appendEntry(slices.Clip(entries), w.id.First), cut: true}}
	if len(w.blocks) > known {
		guesses = append(guesses, guess{entries: entries, cut: true})
	}
	return guesses, nil
}

// step adds the next chunk. It returns false if the chunk's head is invalid.
func (w *blockWalk) step() (ok bool, err error) {
	data, err := w.window.from(w.offset, 1+binary.MaxVarintLen64+chunkHeadMax)
	if err != nil || len(data) == 0 {
		return false, err
	}
	gap, n := cutGap(data)
	r := varint.NewReader(data[n:])
	count, at, length := r.Uvarint32(), r.Varint(), int64(r.Uvarint32())
	head, left := int64(len(data)-r.Len()), w.id.Last+1-w.next
	fits := gap < left && uint64(count) <= left-gap && head+length <= min(w.window.end-w.offset, maxBlockBytes)
	if r.Failed() || count == 0 || length == 0 || !fits {
		return false, nil
	}
	if data, err = w.window.from(w.offset, head+length); err != nil {
		return false, err
	}
	if w.at == 0 || at > w.at/2 { // only the first chunk of a block has an absolute time
		w.blocks = append(w.blocks, Block{Offset: w.offset, First: w.next, Newest: at})
	} else {
		at += w.at
	}
	b := &w.blocks[len(w.blocks)-1]
	b.CRC, b.Newest = crc32.Update(b.CRC, castagnoli, data[:head+length]), max(b.Newest, at)
	w.summary.oldest, w.summary.newest = min(w.summary.oldest, at), max(w.summary.newest, at)
	var cursor queue.StreamCursor
	for cursor.Reset(&queue.StreamChunk{Count: count, Data: data[head : head+length]}); cursor.Advance(); {
		w.summary.total += uint64(len(cursor.Body())) // a malformed message spoils only this summary
	}
	w.offset, w.next, w.at = w.offset+head+length, w.next+gap+uint64(count), at
	return len(w.blocks) <= maxBlocks, nil
}
