package streamfile

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/warrenmq/warren/broker/queue"
)

// blockWriter is the encoder of format 1.
type blockWriter struct {
	*Writer
	entries []byte            // the index
	chunk   queue.StreamChunk // the open chunk, which is not in out yet
	block   Block             // the open block; Size counts only the chunks that are in out
	blockAt int64             // time of the open block's previous chunk
}

// add ignores the ends of runs, which format 1 does not record.
func (w *blockWriter) add(c queue.StreamChunk, _ bool) error {
	if w.next == w.segment.First {
		w.block = Block{Offset: headerBytes, First: w.next, Newest: math.MinInt64}
	}
	var cursor queue.StreamCursor
	cursor.Reset(&c)
	for data := c.Data; cursor.Advance(); {
		rest := cursor.Rest()
		if err := w.addEntry(data[:len(data)-len(rest.Data)], uint32(rest.First-w.next), c.At); err != nil {
			return err
		}
		w.segment.Bytes += uint64(len(cursor.Body()))
		data = rest.Data
	}
	return cursor.Err()
}

func (w *blockWriter) addEntry(entry []byte, count uint32, at int64) error {
	if at != w.chunk.At || w.gap > 0 {
		w.endChunk()
	}
	if int(w.block.Size)+chunkHeadMax+len(w.chunk.Data)+len(entry) > blockTarget {
		if err := w.endBlock(); err != nil {
			return err
		}
	}
	if w.gap > 0 {
		start := len(w.out)
		w.out, w.gap = binary.AppendUvarint(append(w.out, 0), w.gap), 0
		w.account(w.out[start:])
	}
	w.next, w.block.Newest = w.next+uint64(count), max(w.block.Newest, at)
	if len(entry) <= blockTarget {
		w.chunk.At, w.chunk.Count, w.chunk.Data = at, w.chunk.Count+count, append(w.chunk.Data, entry...)
		return nil
	}
	w.addHead(count, at, len(entry))
	w.account(entry)
	if err := w.flush(); err != nil {
		return err
	}
	if err := w.write(entry); err != nil { // a large entry is not copied
		return err
	}
	return w.endBlock()
}

func (w *blockWriter) addHead(count uint32, at int64, length int) {
	start := len(w.out)
	w.out = binary.AppendUvarint(binary.AppendVarint(binary.AppendUvarint(w.out, uint64(count)), at-w.blockAt), uint64(length))
	w.blockAt = at
	w.account(w.out[start:])
}

// account adds bytes to the size and the CRC of the open block.
func (w *blockWriter) account(b []byte) {
	w.block.Size, w.block.CRC = w.block.Size+int64(len(b)), crc32.Update(w.block.CRC, castagnoli, b)
}

func (w *blockWriter) endChunk() {
	if w.chunk.Count == 0 {
		return
	}
	w.addHead(w.chunk.Count, w.chunk.At, len(w.chunk.Data))
	w.account(w.chunk.Data)
	w.out = append(w.out, w.chunk.Data...)
	w.chunk.Count, w.chunk.Data = 0, w.chunk.Data[:0]
}

func (w *blockWriter) endBlock() error {
	w.endChunk()
	b := w.block
	if b.Size == 0 {
		return nil
	}
	if b.Size > maxBlockBytes || len(w.entries) == maxBlocks*indexEntry {
		return errTooLarge
	}
	w.entries = b.appendEntry(w.entries, w.segment.First)
	w.block, w.blockAt = Block{Offset: b.Offset + b.Size, First: w.next - w.gap, Newest: math.MinInt64}, 0
	if len(w.out) < writeBytes {
		return nil
	}
	return w.flush()
}

func (w *blockWriter) finish() (entries []byte, err error) {
	err = w.endBlock()
	return w.entries, err
}

func (w *blockWriter) header(entries []byte) []byte {
	return summaryOf(&w.segment).header(format1, IDOf(w.group, &w.segment), entries)
}
