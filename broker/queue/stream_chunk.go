package queue

// StreamChunk holds consecutive messages of one stream that were appended at the same time. It starts and ends with a whole entry, so a
// sub-batch is never split.
//
// A chunk is in message form, unless Entries is set. It is then in wire form, which only a read with StreamBuffer.Whole returns.
type StreamChunk struct {
	First uint64 // sequence number of the first message
	Count uint32 // number of sequence numbers; a sub-batch has one per record
	At    int64  // append time, in Unix nanoseconds
	Data  []byte // the messages in the form of EncodedMessage, one after the other; a sub-batch appears once

	// In wire form, Data holds this many entries, exactly as a Deliver frame of the stream protocol carries them.
	Entries   uint16
	CRC       uint32 // wire form only: the stream protocol's CRC-32 of Data, which the read has verified
	Envelopes []byte // wire form only: what the messages have besides their bodies; see ToMessages
}

// Next returns the sequence number that follows the chunk.
func (c *StreamChunk) Next() uint64 { return c.First + uint64(c.Count) }

// StreamCursor iterates over the entries of a chunk. Its slices point into the chunk. It allocates only for messages with BCC keys.
type StreamCursor struct {
	Seq     uint64      // sequence number of the current entry, or of a sub-batch's first record
	Entry   StreamEntry // zero unless IsEntry is set
	IsEntry bool        // the message was published with the stream protocol

	data []byte
	// The current entry is data[start:stop], and ends with its body.
	start, body, stop int
	plain             bool       // the entry is a plainEntry, which only Message decodes
	raw               rawMessage // the decoded entry, unless it is plain
	next, end         uint64
	err               error
}

// Reset positions the cursor before the first entry of a chunk, which must be in message form.
func (c *StreamCursor) Reset(chunk *StreamChunk) {
	c.data, c.start, c.body, c.stop, c.plain = chunk.Data, 0, 0, 0, false
	c.next, c.end, c.err = chunk.First, chunk.Next(), nil
	if chunk.Entries != 0 {
		c.err = errWireForm
	}
}

// Advance moves to the next entry. It returns false at the end of the chunk or after an error.
func (c *StreamCursor) Advance() bool {
	rest := c.data[c.stop:]
	if c.err != nil || (len(rest) == 0 && c.next == c.end) {
		return false
	}
	c.Entry = StreamEntry{}
	e, plain := findPlainEntry(rest)
	c.plain = plain && c.Entry.parse(e.value(rest))
	c.IsEntry = c.plain
	if !c.plain {
		c.raw = rawMessage{}
		if !c.raw.parse(rest) {
			c.err = malformed("message of a stream chunk")
			return false
		}
		c.IsEntry = c.raw.Extensions.StreamEntry(&c.Entry)
		e.bodyStart, e.end = c.raw.end-len(c.raw.Body), c.raw.end
	}
	c.Seq, c.start, c.body, c.stop = c.next, c.stop, c.stop+e.bodyStart, c.stop+e.end
	c.next += uint64(max(c.Entry.Records, 1))
	if c.next > c.end {
		c.err = malformed("count of a stream chunk")
	}
	return c.err == nil
}

// Err returns the error that ended the iteration, if any.
func (c *StreamCursor) Err() error { return c.err }

// Body returns the body of the current message.
func (c *StreamCursor) Body() []byte { return c.data[c.body:c.stop:c.stop] }

// Message returns the current message. It reuses the exchange and routing key strings of previous, if they match.
func (c *StreamCursor) Message(previous *Message) Message {
	if c.plain {
		e, _ := findPlainEntry(c.data[c.start:])
		c.raw = rawMessage{}
		e.decode(c.data[c.start:], &c.raw)
	}
	m := c.raw.Message
	m.Exchange, m.RoutingKey = previous.Exchange, previous.RoutingKey
	if m.Exchange != string(c.raw.exchange) {
		m.Exchange = string(c.raw.exchange)
	}
	if m.RoutingKey != string(c.raw.key) {
		m.RoutingKey = string(c.raw.key)
	}
	return m
}

// StreamBuffer receives the result of one read from a stream.
type StreamBuffer struct {
	Chunks []StreamChunk // ascending; their data is in memory from Alloc, or in immutable memory of the log's cache
	// Reserve, if set, is called before each allocation and before the chunks refer to cached memory, with the number of bytes. It may
	// block. If it fails, the read fails.
	Reserve func(bytes int) error
	// Stalled, if set, is called before the read waits for a reachable replica. It must free all memory that the read has reserved.
	Stalled func()
	// Removed is set by a reader. It counts the messages that the latest read has skipped because retention had removed them.
	Removed uint64
	// Whole asks for whole chunks, starting with the one that contains the requested sequence number, and accepts the wire form. Otherwise
	// the chunks are in message form, and the entries before that sequence number are removed.
	Whole bool
	// LastChunk is set by a reader, with Whole. It is the first sequence number of the newest chunk that the replica has, or 0 if unknown.
	LastChunk uint64

	space     []byte // the current allocation; its length is the part in use
	allocated int
}

// Alloc returns n bytes for chunk data. Their content is undefined.
func (b *StreamBuffer) Alloc(n int) ([]byte, error) {
	if err := b.Retain(n); err != nil {
		return nil, err
	}
	if cap(b.space)-len(b.space) < n {
		b.space = make([]byte, 0, n)
	}
	used := len(b.space)
	b.space, b.allocated = b.space[:used+n], b.allocated+n
	return b.space[used : used+n : used+n], nil
}

// Allocated returns the number of bytes that Alloc has returned since Reuse.
func (b *StreamBuffer) Allocated() int { return b.allocated }

// Retain accounts for n bytes of cached memory that the chunks will refer to.
func (b *StreamBuffer) Retain(n int) error {
	if b.Reserve == nil {
		return nil
	}
	return b.Reserve(n)
}

// maxKeptChunks limits the list that an empty StreamBuffer without space keeps. No memory budget counts it while the reader is idle.
const maxKeptChunks = 64

// Reuse empties the buffer, and lets later reads overwrite the data of its chunks. They use space first, which may be nil.
func (b *StreamBuffer) Reuse(space []byte) {
	clear(b.Chunks)
	b.Chunks, b.space, b.allocated = b.Chunks[:0], space[:0], 0
	if space == nil && cap(b.Chunks) > maxKeptChunks {
		b.Chunks = nil
	}
}

// Rest returns the part of the chunk that follows the current entry, without its time.
func (c *StreamCursor) Rest() StreamChunk {
	return StreamChunk{First: c.next, Count: uint32(c.end - c.next), Data: c.data[c.stop:]}
}

// SkipTo removes the entries that end before seq from the front of the chunk. It keeps all of a sub-batch that contains seq.
func (c *StreamChunk) SkipTo(seq uint64) error {
	var cursor StreamCursor
	cursor.Reset(c)
	for c.First < seq && cursor.Advance() {
		rest := cursor.Rest()
		if rest.First > seq {
			break
		}
		c.First, c.Count, c.Data = rest.First, rest.Count, rest.Data
	}
	return cursor.Err()
}
