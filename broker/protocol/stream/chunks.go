package stream

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/stream/frame"
)

const (
	// borrowBytes is the size from which a chunk in wire form is written from the read's memory. Smaller ones are cheaper to copy.
	borrowBytes = 4 << 10
	// maxKeptFrames limits the list of frames that an idle subscription keeps for reuse.
	maxKeptFrames = 64
)

var errWireEntries = errors.New("the entries of a stored chunk do not match its header")

// chunkLimits says which chunks a client cannot take in one Deliver frame.
type chunkLimits struct {
	frameMax          int // 0: no limit. A single larger entry is delivered anyway, as in RabbitMQ
	isolateSubBatches bool
}

// isJavaScriptClient recognizes the official JavaScript client.
func isJavaScriptClient(peerProperties map[string]any) bool {
	platform, _ := peerProperties["platform"].(string)
	return peerProperties["product"] == "RabbitMQ Stream" && strings.EqualFold(platform, "javascript")
}

// encodedChunk is a Deliver frame: a range of a chunkEncoder's buffer, followed by the borrowed entries.
type encodedChunk struct {
	start, end int
	borrowed   []byte
	first      uint64 // offset
	records    uint32
}

func (c *encodedChunk) next() uint64 { return c.first + uint64(c.records) }

// chunkEncoder turns stored chunks into Deliver frames. It never merges chunks, so a chunk has the same ID for every consumer.
type chunkEncoder struct {
	filter *valueFilter // nil: all chunks
	limits chunkLimits
	// from is the sequence number below which entries are left out. A read can start below it after a rewind, or if its source has other
	// boundaries than that of the previous read.
	from uint64

	buffer  *buffer
	frames  []encodedChunk
	borrows bool // a frame refers to the data of a stored chunk

	header    frame.Deliver // of the open frame; it has no entries if there is none
	start     int           // where the open frame starts
	lastChunk uint64        // the first sequence number of the stream's newest chunk, or 0
	cursor    queue.StreamCursor
	message   queue.Message // the latest message of another protocol
}

// encode fills e.buffer and e.frames, and returns the memory that they hold until reset.
func (e *chunkEncoder) encode(header frame.Deliver, read *queue.StreamBuffer) (bytes int, err error) {
	e.header, e.lastChunk = header, read.LastChunk
	for i := range read.Chunks {
		chunk := &read.Chunks[i]
		if e.selects(chunk) {
			if e.buffer == nil {
				e.buffer = newBuffer(e.bufferBytes(read.Chunks[i:]))
			}
			if err := e.add(chunk); err != nil {
				return 0, err
			}
		}
		e.from = max(e.from, chunk.Next())
	}
	if e.buffer == nil {
		return 0, nil
	}
	return cap(e.buffer.bytes), nil
}

func (e *chunkEncoder) bufferBytes(chunks []queue.StreamChunk) (size int) {
	for i := range chunks {
		size += frame.MaxDeliverHeader
		if n := len(chunks[i].Data); n < borrowBytes || !e.isOneFrame(&chunks[i]) {
			size += n
		}
	}
	return size
}

// selects reports whether the filter matches any message of a chunk. It also selects a corrupt chunk, so that add reports the error.
func (e *chunkEncoder) selects(chunk *queue.StreamChunk) bool {
	if e.filter == nil {
		return true
	}
	if chunk.Entries > 0 {
		return chunk.AnyFilterValue(e.filter.matches)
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

// isOneFrame reports whether a chunk is in wire form and can be delivered as it is.
func (e *chunkEncoder) isOneFrame(chunk *queue.StreamChunk) bool {
	return chunk.Entries > 0 && chunk.First >= e.from && (e.lastChunk <= chunk.First || e.lastChunk >= chunk.Next()) &&
		!e.exceedsFrameMax(e.header.HeaderBytes()+len(chunk.Data)) && !(e.limits.isolateSubBatches && chunk.HasSubBatch())
}

func (e *chunkEncoder) exceedsFrameMax(bytes int) bool {
	return e.limits.frameMax > 0 && bytes > e.limits.frameMax
}

func (e *chunkEncoder) add(chunk *queue.StreamChunk) (err error) {
	e.header.Timestamp = chunk.At / int64(time.Millisecond)
	e.header.TrailerBytes = frame.TrailerBytesOf(chunk.FirstPublisher())
	switch {
	case e.isOneFrame(chunk):
		e.addFrame(chunk)
	case chunk.Entries > 0:
		err = e.addWireEntries(chunk)
	default:
		err = e.addMessages(chunk)
	}
	e.finishFrame(len(e.buffer.bytes))
	return err
}

// addFrame adds a chunk in wire form without looking at its entries.
func (e *chunkEncoder) addFrame(chunk *queue.StreamChunk) {
	e.identify(chunk.First)
	h := e.header
	h.Entries, h.Records = chunk.Entries, chunk.Count
	f := encodedChunk{start: len(e.buffer.bytes), first: h.First, records: h.Records}
	e.buffer.bytes = h.AppendHeader(e.buffer.bytes, len(chunk.Data), chunk.CRC)
	if len(chunk.Data) < borrowBytes {
		e.buffer.bytes = append(e.buffer.bytes, chunk.Data...)
	} else {
		f.borrowed, e.borrows = chunk.Data, true
	}
	f.end = len(e.buffer.bytes)
	e.frames = append(e.frames, f)
}

// identify sets the chunk IDs of the frame that starts with a sequence number.
func (e *chunkEncoder) identify(seq uint64) {
	e.header.First, e.header.Committed = seq-1, max(seq, e.lastChunk)-1
}

func (e *chunkEncoder) addWireEntries(chunk *queue.StreamChunk) error {
	var entry frame.Entry
	seq := chunk.First
	for data := chunk.Data; len(data) > 0; seq += uint64(max(entry.Records, 1)) {
		rest, ok := entry.Cut(data)
		if !ok {
			return errWireEntries
		}
		if at, wanted := e.beginEntry(seq, entry.Records); wanted {
			e.buffer.bytes = append(e.buffer.bytes, data[:len(data)-len(rest)]...)
			e.endEntry(at, seq, entry.Records)
		}
		data = rest
	}
	if seq != chunk.Next() {
		return errWireEntries
	}
	return nil
}

func (e *chunkEncoder) addMessages(chunk *queue.StreamChunk) error {
	c := &e.cursor
	c.Reset(chunk)
	for c.Advance() {
		if at, wanted := e.beginEntry(c.Seq, c.Entry.Records); wanted {
			e.buffer.bytes = e.appendMessage(e.buffer.bytes)
			e.endEntry(at, c.Seq, c.Entry.Records)
		}
	}
	return c.Err()
}

// beginEntry opens a frame for an entry, if necessary, and returns the entry's position in the buffer. records is 0 for a single message.
//
// The newest chunk's ID always starts a frame, because clients wait for it. It can lie inside a stored chunk: segment format 1 has merged
// runs with equal times.
func (e *chunkEncoder) beginEntry(seq uint64, records uint16) (at int, wanted bool) {
	if seq+uint64(max(records, 1)) <= e.from {
		return 0, false
	}
	if seq == e.lastChunk || (records > 0 && e.limits.isolateSubBatches) {
		e.finishFrame(len(e.buffer.bytes))
	}
	if e.header.Entries == 0 {
		e.start = len(e.buffer.bytes)
		e.identify(seq)
		e.buffer.bytes = e.header.Begin(e.buffer.bytes)
	}
	return len(e.buffer.bytes), true
}

// endEntry counts the entry that was appended at a position. It moves the entry to a new frame if it does not fit. The size of a converted
// message is not known earlier.
func (e *chunkEncoder) endEntry(at int, seq uint64, records uint16) {
	h := &e.header
	if h.Entries > 0 && e.exceedsFrameMax(len(e.buffer.bytes)-e.start) {
		e.finishFrame(at)
		e.start = at
		e.identify(seq)
		var space [frame.MaxDeliverHeader]byte
		e.buffer.bytes = slices.Insert(e.buffer.bytes, at, space[:h.HeaderBytes()]...)
	}
	h.Entries++
	h.Records += uint32(max(records, 1))
	if h.Entries == frame.MaxChunkEntries || (records > 0 && e.limits.isolateSubBatches) {
		e.finishFrame(len(e.buffer.bytes))
	}
}

// appendMessage appends the cursor's message.
func (e *chunkEncoder) appendMessage(b []byte) []byte {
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

// finishFrame ends the open frame, if there is one, at a position in the buffer.
func (e *chunkEncoder) finishFrame(end int) {
	h := &e.header
	if h.Entries == 0 {
		return
	}
	h.Finish(e.buffer.bytes[e.start:end])
	e.frames = append(e.frames, encodedChunk{start: e.start, end: end, first: h.First, records: h.Records})
	h.Entries, h.Records = 0, 0
}

// appendParts appends the bytes of consecutive frames in as few slices as possible.
func (e *chunkEncoder) appendParts(parts [][]byte, frames []encodedChunk) [][]byte {
	start := frames[0].start
	for i := range frames {
		if f := &frames[i]; f.borrowed != nil {
			parts, start = append(parts, e.buffer.bytes[start:f.end], f.borrowed), f.end
		}
	}
	if end := frames[len(frames)-1].end; end > start {
		parts = append(parts, e.buffer.bytes[start:end])
	}
	return parts
}

// reset frees the buffer, and drops the references to the stored chunks.
func (e *chunkEncoder) reset() {
	e.buffer.free()
	clear(e.frames)
	frames := e.frames[:0]
	if cap(frames) > maxKeptFrames {
		frames = nil
	}
	message := queue.Message{Exchange: e.message.Exchange, RoutingKey: e.message.RoutingKey}
	*e = chunkEncoder{filter: e.filter, limits: e.limits, from: e.from, frames: frames, message: message}
}
