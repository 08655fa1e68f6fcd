package streamfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"path"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

const (
	// writeBytes is the amount of data that a Writer gathers for one write.
	writeBytes = 256 << 10
	// syncBytes is the amount of written data after which a file is synced. One large sync would delay the syncs of the shared log.
	syncBytes = 4 << 20
)

// Writer writes one new file. It is not safe for concurrent use. The caller must call Close, even after Finish.
type Writer struct {
	store *Store
	group uint64
	name  string
	file  log.File // nil after Finish or Close

	segment queue.Segment
	next    uint64 // sequence number of the next entry
	gap     uint64 // unused sequence numbers before next that are not written yet
	entries []byte // the index

	chunk    queue.StreamChunk // the open chunk, which is not in out yet
	block    Block             // the open block; Size counts only the chunks that are in out
	blockAt  int64             // time of the open block's previous chunk
	out      []byte            // bytes that are not written yet
	written  int64             // file offset of out
	unsynced int64
}

// Create starts a file whose first message has the given sequence number.
func (s *Store) Create(group uint64, stream queue.ID, first uint64) (*Writer, error) {
	name := path.Join(s.dir, fmt.Sprintf("%d-%d-%d-%d%s", group, uint64(stream), first, s.created.Add(1), temporaryExtension))
	f, err := s.withDescriptor(s.fs.Create, name)
	if err != nil {
		return nil, err
	}
	return &Writer{
		store: s, group: group, name: name, file: f, next: first, written: headerBytes,
		segment: queue.Segment{Queue: stream, First: first, Oldest: math.MaxInt64, Newest: math.MinInt64},
		block:   Block{Offset: headerBytes, First: first, Newest: math.MinInt64},
		out:     make([]byte, 0, writeBytes+2*blockTarget),
	}, nil
}

// SkipTo leaves the sequence numbers before seq unused. If the file has no message yet, it starts at seq instead. A chunk must follow.
func (w *Writer) SkipTo(seq uint64) {
	switch {
	case seq <= w.next:
	case w.next == w.segment.First:
		w.segment.First, w.block.First, w.next = seq, seq, seq
	default:
		w.gap, w.next = w.gap+seq-w.next, seq
	}
}

// Append adds a chunk, which must directly follow the previous one, except after SkipTo. It keeps no reference to the chunk.
func (w *Writer) Append(c *queue.StreamChunk) error {
	if c.First != w.next || c.Next()-w.segment.First > math.MaxUint32 {
		return fmt.Errorf("cannot add %d messages from number %d to a segment file that continues at %d", c.Count, c.First, w.next)
	}
	var cursor queue.StreamCursor
	cursor.Reset(c)
	for data := c.Data; cursor.Advance(); {
		rest := cursor.Rest()
		if err := w.add(data[:len(data)-len(rest.Data)], uint32(rest.First-w.next), c.At); err != nil {
			return err
		}
		w.segment.Bytes += uint64(len(cursor.Body()))
		data = rest.Data
	}
	return cursor.Err()
}

func (w *Writer) add(entry []byte, count uint32, at int64) error {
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
	w.segment.Oldest, w.segment.Newest, w.block.Newest = min(w.segment.Oldest, at), max(w.segment.Newest, at), max(w.block.Newest, at)
	w.next += uint64(count)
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

func (w *Writer) addHead(count uint32, at int64, length int) {
	start := len(w.out)
	w.out = binary.AppendUvarint(binary.AppendVarint(binary.AppendUvarint(w.out, uint64(count)), at-w.blockAt), uint64(length))
	w.blockAt = at
	w.account(w.out[start:])
}

// account adds bytes to the size and the CRC of the open block.
func (w *Writer) account(b []byte) {
	w.block.Size, w.block.CRC = w.block.Size+int64(len(b)), crc32.Update(w.block.CRC, castagnoli, b)
}

func (w *Writer) endChunk() {
	if w.chunk.Count == 0 {
		return
	}
	w.addHead(w.chunk.Count, w.chunk.At, len(w.chunk.Data))
	w.account(w.chunk.Data)
	w.out = append(w.out, w.chunk.Data...)
	w.chunk.Count, w.chunk.Data = 0, w.chunk.Data[:0]
}

func (w *Writer) endBlock() error {
	w.endChunk()
	b := w.block
	if b.Size == 0 {
		return nil
	}
	if b.Size > maxBlockBytes || len(w.entries) == maxBlocks*indexEntry {
		return fmt.Errorf("a segment file cannot have more than %d blocks, or a block of more than %d bytes", maxBlocks, maxBlockBytes)
	}
	w.entries = le.AppendUint32(le.AppendUint64(w.entries, uint64(b.Offset)), uint32(b.First-w.segment.First))
	w.entries = le.AppendUint64(le.AppendUint32(w.entries, b.CRC), uint64(b.Newest))
	w.block, w.blockAt = Block{Offset: b.Offset + b.Size, First: w.next - w.gap, Newest: math.MinInt64}, 0
	if len(w.out) < writeBytes {
		return nil
	}
	return w.flush()
}

func (w *Writer) flush() error {
	err := w.write(w.out)
	w.out = w.out[:0]
	return err
}

func (w *Writer) write(b []byte) error {
	for len(b) > 0 {
		if w.unsynced >= syncBytes {
			if err := w.file.Sync(); err != nil {
				return err
			}
			w.unsynced = 0
		}
		n := min(len(b), syncBytes)
		if err := w.file.WriteV([][]byte{b[:n]}, w.written); err != nil {
			return err
		}
		b, w.written, w.unsynced = b[n:], w.written+int64(n), w.unsynced+int64(n)
	}
	return nil
}

// Finish makes the file durable and adds it to the store. The result has no Number, and does not know its gaps.
func (w *Writer) Finish() (queue.Segment, error) {
	if w.next == w.segment.First || w.gap > 0 {
		return queue.Segment{}, errors.New("a segment file must end with a message")
	}
	if err := w.endBlock(); err != nil {
		return queue.Segment{}, err
	}
	w.out = append(w.out, w.entries...)
	if err := w.flush(); err != nil {
		return queue.Segment{}, err
	}
	w.segment.Last, w.segment.Size = w.next-1, uint64(w.written)
	if err := w.file.WriteV([][]byte{encodeHeader(w.group, &w.segment, w.entries)}, 0); err != nil {
		return queue.Segment{}, err
	}
	if err := w.file.Sync(); err != nil {
		return queue.Segment{}, err
	}
	err := w.file.Close()
	w.file = nil
	if err != nil {
		return queue.Segment{}, err
	}
	return w.segment, w.store.install(w.name, IDOf(w.group, &w.segment))
}

// Close deletes the file, unless Finish has succeeded.
func (w *Writer) Close() (err error) {
	if w.file != nil {
		err, w.file = w.file.Close(), nil
	}
	return errors.Join(err, w.store.unlink(w.name))
}
