package streamfile

import (
	"hash/crc32"

	"github.com/warrenmq/warren/broker/queue"
)

// chunkWriter is the encoder of format 2.
type chunkWriter struct {
	w     *Writer
	key   uint32
	file  binding
	index chunkIndex
	next  uint64 // the sequence number after the last written chunk, or 0

	open            queue.StreamChunk // the start of a chunk that has arrived in parts
	data, envelopes []byte            // reused for the wire form
}

// add cuts a run into chunks. Each chunk takes as many entries as fit, so the result does not depend on how the run is divided into parts.
func (e *chunkWriter) add(c queue.StreamChunk, runEnds bool) error {
	e.w.next, e.w.gap = c.Next(), 0
	for c.Count > 0 {
		fits, rest, err := cutChunk(c, maxChunkBytes-len(e.open.Data), e.open.Count == 0)
		if err != nil {
			return err
		}
		complete := runEnds || rest.Count > 0 || len(fits.Data) >= maxChunkBytes
		switch {
		case e.open.Count > 0:
			e.open.Count, e.open.Data = e.open.Count+fits.Count, append(e.open.Data, fits.Data...)
		case complete:
			err = e.write(&fits)
		default:
			e.open = queue.StreamChunk{First: fits.First, Count: fits.Count, At: fits.At, Data: append(e.open.Data, fits.Data...)}
		}
		if complete && e.open.Count > 0 {
			err = e.write(&e.open)
			e.open.Count, e.open.Data = 0, e.open.Data[:0]
		}
		if err != nil {
			return err
		}
		c = rest
	}
	return nil
}

// cutChunk divides a chunk after the entries that fit in a number of bytes. With atLeastOne, the first entry always fits.
func cutChunk(c queue.StreamChunk, bytes int, atLeastOne bool) (fits, rest queue.StreamChunk, err error) {
	if len(c.Data) <= bytes {
		return c, rest, nil
	}
	rest = c
	var cursor queue.StreamCursor
	for cursor.Reset(&c); cursor.Advance(); atLeastOne = false {
		after := cursor.Rest()
		if len(c.Data)-len(after.Data) > bytes && !atLeastOne {
			break
		}
		rest.First, rest.Count, rest.Data = after.First, after.Count, after.Data
	}
	c.Count, c.Data = c.Count-rest.Count, c.Data[:len(c.Data)-len(rest.Data)]
	return c, rest, cursor.Err()
}

// write stores one chunk, in wire form if it has one. A single large entry stays in message form: a conversion would double the memory that
// writing and reading it take, and save the work of only one message.
func (e *chunkWriter) write(c *queue.StreamChunk) error {
	w := e.w
	if e.next == 0 {
		e.file, e.next = e.id().binding(), c.First
	}
	stored, wire := *c, false
	if len(c.Data) <= maxChunkBytes {
		stored, wire = c.ToWire(e.data, e.envelopes)
	}
	if wire {
		e.data, e.envelopes = stored.Data, stored.Envelopes
	} else {
		stored = *c
		stored.CRC = crc32.ChecksumIEEE(c.Data)
	}
	h := chunkHead{
		offset: w.written + int64(len(w.out)), first: c.First, gap: c.First - e.next, count: c.Count, at: c.At, entries: stored.Entries,
		dataBytes: int64(len(stored.Data)), dataCRC: stored.CRC,
		envelopeBytes: int64(len(stored.Envelopes)), envelopeCRC: crc32.Checksum(stored.Envelopes, castagnoli),
	}
	w.out = e.file.appendHead(w.out, &h)
	e.index.add(e.file, &h, len(c.Data))
	e.next = c.Next()
	if h.size() > maxBlockBytes || len(e.index.entries) > maxBlocks*indexEntry {
		return errTooLarge
	}
	if err := w.put(stored.Data); err != nil {
		return err
	}
	return w.put(stored.Envelopes)
}

// id returns the parts of the file's ID that are known before it is written.
func (e *chunkWriter) id() ID {
	id := IDOf(e.w.group, &e.w.segment)
	id.Checksum = uint64(e.key) << 32
	return id
}

func (e *chunkWriter) finish() (entries []byte, err error) { return e.index.entries, nil }

func (e *chunkWriter) header(entries []byte) []byte {
	return e.index.summary.header(format2, e.id(), entries)
}
