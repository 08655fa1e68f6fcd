package stream

import (
	"encoding/binary"
	"time"

	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/stream/frame"
)

const (
	// mergeWindow limits the difference between a message's append time and the timestamp of the Deliver frame that carries it. Within that
	// window, consecutive stored chunks share a frame, because each frame costs a credit and a system call.
	mergeWindow = 100 * time.Millisecond
	// maxKeptFrames limits the list of frames that an idle subscription keeps for reuse.
	maxKeptFrames = 64
)

// encodedChunk is a Deliver frame in a chunkEncoder's buffer.
type encodedChunk struct {
	start, end int
	first      uint64 // offset
	records    uint32
}

func (c *encodedChunk) next() uint64 { return c.first + uint64(c.records) }

// chunkEncoder turns stored chunks into Deliver frames.
type chunkEncoder struct {
	filter *valueFilter // nil: all chunks

	buffer *buffer
	frames []encodedChunk

	header  frame.Deliver // of the open frame; it has no entries if there is none
	start   int           // where the open frame starts
	at      int64         // append time of the open frame's first message
	cursor  queue.StreamCursor
	message queue.Message // the latest message of another protocol
}

// encode fills e.buffer and e.frames, and returns the memory that they hold until reset.
func (e *chunkEncoder) encode(header frame.Deliver, chunks []queue.StreamChunk) (bytes int, err error) {
	e.header = header
	size := 0
	for i := range chunks {
		size += len(chunks[i].Data) + frame.MaxDeliverHeader
	}
	for i := range chunks {
		chunk := &chunks[i]
		if !e.selects(chunk) {
			continue
		}
		if e.buffer == nil {
			e.buffer = newBuffer(size)
		}
		if err := e.add(chunk); err != nil {
			return 0, err
		}
	}
	if e.buffer == nil {
		return 0, nil
	}
	e.finishFrame()
	return cap(e.buffer.bytes), nil
}

// selects reports whether the filter matches any message of a chunk. It also selects a corrupt chunk, so that add reports the error.
func (e *chunkEncoder) selects(chunk *queue.StreamChunk) bool {
	if e.filter == nil {
		return true
	}
	c := &e.cursor
	c.Reset(chunk)
	for c.Advance() {
		value := c.Entry.Filter
		if !c.IsEntry {
			e.message = c.Message(&e.message)
			value = streamentry.FilterValue(&e.message)
		}
		if e.filter.matches(value) {
			return true
		}
	}
	return c.Err() != nil
}

func (e *chunkEncoder) add(chunk *queue.StreamChunk) error {
	h, c := &e.header, &e.cursor
	if h.First+uint64(h.Records) != chunk.First-1 || time.Duration(chunk.At-e.at).Abs() > mergeWindow {
		e.finishFrame()
	}
	c.Reset(chunk)
	for c.Advance() {
		// A sub-batch gets a frame of its own. The official JavaScript client decodes a chunk by its first entry, and silently drops
		// the entries after a sub-batch.
		isolated := c.Entry.Records > 0
		if isolated {
			e.finishFrame()
		}
		if h.Entries == 0 {
			e.start, e.at = len(e.buffer.bytes), chunk.At
			h.First, h.Timestamp = c.Seq-1, chunk.At/int64(time.Millisecond)
			e.buffer.bytes = h.Begin(e.buffer.bytes)
		}
		e.buffer.bytes = e.appendEntry(e.buffer.bytes)
		h.Entries++
		h.Records += uint32(max(c.Entry.Records, 1))
		if isolated || h.Entries == frame.MaxChunkEntries {
			e.finishFrame()
		}
	}
	return c.Err()
}

// appendEntry appends the cursor's message.
func (e *chunkEncoder) appendEntry(b []byte) []byte {
	c := &e.cursor
	if c.Entry.Records > 0 {
		entry := frame.Entry{Data: c.Body(), Batch: true, Codec: c.Entry.Codec, Records: c.Entry.Records, Uncompressed: c.Entry.Uncompressed}
		return entry.AppendTo(b)
	}
	if c.IsEntry { // building a frame.Entry would add a quarter to the cost of encoding a small message
		body := c.Body()
		return append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
	}
	const sizeBytes = 4
	e.message = c.Message(&e.message)
	start := len(b)
	b = streamentry.AppendMessage(append(b, make([]byte, sizeBytes)...), &e.message)
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-sizeBytes))
	return b
}

func (e *chunkEncoder) finishFrame() {
	h := &e.header
	if h.Entries == 0 {
		return
	}
	h.Finish(e.buffer.bytes[e.start:])
	e.frames = append(e.frames, encodedChunk{start: e.start, end: len(e.buffer.bytes), first: h.First, records: h.Records})
	h.Entries, h.Records = 0, 0
}

// reset frees the buffer, and drops the references to the stored chunks.
func (e *chunkEncoder) reset() {
	e.buffer.free()
	frames := e.frames[:0]
	if cap(frames) > maxKeptFrames {
		frames = nil
	}
	*e = chunkEncoder{filter: e.filter, frames: frames, message: queue.Message{Exchange: e.message.Exchange, RoutingKey: e.message.RoutingKey}}
}
