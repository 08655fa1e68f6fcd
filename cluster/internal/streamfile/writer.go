package streamfile

import (
	"errors"
	"fmt"
	"math"
	"path"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

const (
	// writeBytes is the amount of data that a Writer gathers for one write.
	writeBytes = 256 << 10
	// copiedBytes is the largest piece of data that a Writer gathers instead of writing it at once.
	copiedBytes = 128 << 10
	// syncBytes is the amount of written data after which a file is synced. One large sync would delay the syncs of the shared log.
	syncBytes = 4 << 20
)

var errTooLarge = fmt.Errorf("a segment file cannot have more than %d blocks, or a block of more than %d bytes", maxBlocks, maxBlockBytes)

// Writer writes one new file. It is not safe for concurrent use. The caller must call Close, even after Finish.
type Writer struct {
	store   *Store
	group   uint64
	name    string
	file    log.File // nil after Finish or Close
	encoder encoder

	segment queue.Segment
	next    uint64 // sequence number of the next entry
	gap     uint64 // unused sequence numbers before next that are not written yet
	inRun   bool   // the last call was AppendPart

	out      []byte // bytes that are not written yet
	written  int64  // file offset of out
	unsynced int64
}

// encoder is the part of a Writer that depends on the format.
type encoder interface {
	// add encodes messages, and updates the writer's next and gap.
	add(c queue.StreamChunk, runEnds bool) error
	// finish encodes the remaining messages, and returns the index.
	finish() (entries []byte, err error)
	header(entries []byte) []byte
}

// CreateFor starts the file of a pending segment, in the format that the state has recorded for it.
func (s *Store) CreateFor(group uint64, pending *queue.Segment) (*Writer, error) {
	w, err := s.Create(group, pending.Queue, pending.First)
	if err == nil && pending.Chunked {
		w.encoder = &chunkWriter{w: w, key: newKey(group, pending)}
	}
	return w, err
}

// Create starts a file of format 1 whose first message has the given sequence number.
func (s *Store) Create(group uint64, stream queue.ID, first uint64) (*Writer, error) {
	name := path.Join(s.dir, fmt.Sprintf("%d-%d-%d-%d%s", group, uint64(stream), first, s.created.Add(1), temporaryExtension))
	f, err := s.withDescriptor(s.fs.Create, name)
	if err != nil {
		return nil, err
	}
	w := &Writer{
		store: s, group: group, name: name, file: f, next: first, written: headerBytes,
		segment: queue.Segment{Queue: stream, First: first, Oldest: math.MaxInt64, Newest: math.MinInt64},
		out:     make([]byte, 0, writeBytes+copiedBytes),
	}
	w.encoder = &blockWriter{Writer: w}
	return w, nil
}

// SkipTo leaves the sequence numbers before seq unused. If the file has no message yet, it starts at seq instead. A run must follow.
func (w *Writer) SkipTo(seq uint64) {
	switch {
	case seq <= w.next:
	case w.next == w.segment.First:
		w.segment.First, w.next = seq, seq
	default:
		w.gap, w.next = w.gap+seq-w.next, seq
	}
}

// Append adds a run, or the last part of one. The chunk must be in message form, and must directly follow the previous one, except after
// SkipTo. Append keeps no reference to it.
func (w *Writer) Append(c *queue.StreamChunk) error { return w.append(c, true) }

// AppendPart is like Append, for a part of a run that the next call continues.
func (w *Writer) AppendPart(c *queue.StreamChunk) error { return w.append(c, false) }

func (w *Writer) append(c *queue.StreamChunk, runEnds bool) error {
	if c.First != w.next || c.Count == 0 || c.Entries > 0 || c.Next()-w.segment.First > math.MaxUint32 || (w.inRun && w.gap > 0) {
		return fmt.Errorf("cannot add %d messages from number %d to a segment file that continues at %d", c.Count, c.First, w.next)
	}
	w.segment.Oldest, w.segment.Newest, w.inRun = min(w.segment.Oldest, c.At), max(w.segment.Newest, c.At), !runEnds
	return w.encoder.add(*c, runEnds)
}

// put adds bytes to the file. It does not copy many bytes.
func (w *Writer) put(b []byte) error {
	if len(b) > copiedBytes {
		if err := w.flush(); err != nil {
			return err
		}
		return w.write(b)
	}
	w.out = append(w.out, b...)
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

// Finish makes the file durable and adds it to the store. The result has no Number, and does not know its gaps. In format 2, it
// has no Bytes either.
func (w *Writer) Finish() (queue.Segment, error) {
	if w.next == w.segment.First || w.gap > 0 || w.inRun {
		return queue.Segment{}, errors.New("a segment file must end with a whole run")
	}
	entries, err := w.encoder.finish()
	if err != nil {
		return queue.Segment{}, err
	}
	w.out = append(w.out, entries...)
	if err := w.flush(); err != nil {
		return queue.Segment{}, err
	}
	w.segment.Last, w.segment.Size = w.next-1, uint64(w.written)
	header := w.encoder.header(entries)
	w.segment.Checksum = le.Uint64(header[checksumAt:])
	if err := w.file.WriteV([][]byte{header}, 0); err != nil {
		return queue.Segment{}, err
	}
	if err := w.file.Sync(); err != nil {
		return queue.Segment{}, err
	}
	err = w.file.Close()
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
