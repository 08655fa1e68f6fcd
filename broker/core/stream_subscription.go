package core

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

// StreamSubscriptionOptions describe a StreamSubscription.
type StreamSubscriptionOptions struct {
	Tag string
	// Start has the stream protocol's meaning: FromLast is the last chunk, and a sequence number past the end is the end.
	Start     leader.Start
	Arguments map[string]any // for listings; must not be changed
}

// StreamSubscription reads a stream in chunks for a client of the stream protocol. The client's goroutine calls Join, CheckAccess and Close.
// One other goroutine may call the remaining methods, and ends with Finish.
type StreamSubscription struct {
	Queue *topology.Queue // must not be changed

	listed *Subscriber // describes the subscription in listings and events
	reader leader.StreamReader
	memory readMemory
	active atomic.Bool
	next   atomic.Uint64 // the reader's position, for listings
}

// NewStreamSubscription checks the read permission and starts reading.
func (s *Session) NewStreamSubscription(ctx context.Context, stream string, o StreamSubscriptionOptions) (*StreamSubscription, error) {
	q, err := s.c.usableStream(ctx, stream, auth.Read)
	if err != nil {
		return nil, err
	}
	listed, err := s.newSubscriber(ConsumeOptions{Tag: o.Tag, NoAck: true, Arguments: o.Arguments}, streamSubscriptionBytes(o.Arguments))
	if err != nil {
		return nil, err
	}
	k := &StreamSubscription{Queue: q, listed: listed, memory: readMemory{holder: listed.Memory}}
	k.active.Store(true)
	listed.Source, listed.start, listed.chunks = Source{Queue: q, Type: stats.Stream}, o.Start, k
	listed.StreamName, _ = o.Arguments["name"].(string)
	if _, err := listed.Subscribe(ctx, 0, 0, nil); err != nil {
		return nil, err
	}
	return k, nil
}

// streamSubscriptionBytes estimates the memory of an idle subscription, with its goroutine and the front end's copies of its arguments.
func streamSubscriptionBytes(args map[string]any) int64 {
	return 4*consumerBytes + 3*budget.SizeOf(args)
}

func (c *Client) openStreamReader(ctx context.Context, q queue.ID, consumer leader.Consumer) (_ leader.StreamReader, err error) {
	consumer.Start, err = c.resolveChunkStart(ctx, q, consumer.Start)
	if err != nil {
		return nil, err
	}
	consumer.Since = c.cfg.Clock.Now()
	return c.cfg.Streams.Readers.OpenReader(ctx, q, consumer)
}

// resolveChunkStart converts StreamSubscriptionOptions.Start to a reader's start. It gets the bounds from the stream's leader, because a
// lagging replica would mistake a valid offset for one past the end.
func (c *Client) resolveChunkStart(ctx context.Context, q queue.ID, start leader.Start) (leader.Start, error) {
	if start.From == leader.FromFirst {
		return start, nil
	}
	b, err := c.boundsFor(ctx, q, start)
	switch start.From {
	case leader.FromTime:
		return startAt(start.At), err
	case leader.FromNext:
		return start, err
	}
	seq := start.Seq
	if start.From == leader.FromLast {
		seq = b.LastChunk
	}
	return leader.Start{From: leader.FromSeq, Seq: min(max(seq, b.First), b.Next)}, err
}

// Join adds the subscription to a group of single active consumers. It sets m's partition and connection.
func (k *StreamSubscription) Join(ctx context.Context, m leader.GroupMember) (_ leader.GroupMembership, err error) {
	s := k.listed.session
	if m.Group == "" {
		return nil, errorf(PreconditionFailed, "a single active consumer of stream '%s' needs the property 'name'", k.Queue.Name)
	}
	if m.SuperStream != "" {
		m.Partition, err = SuperStreams{Session: s}.index(ctx, m.SuperStream, k.Queue.Name)
		if err != nil {
			return nil, err
		}
		if m.Partition < 0 {
			s.warnOfArguments(arguments.Consumer, k.Queue.Name, []string{"property super-stream has no effect: the stream is not a numbered partition of it"})
			m.SuperStream, m.Partition = "", 0
		}
	}
	m.Connection = s.c.Info.Name
	ctx, cancel := s.c.CallContext(ctx)
	defer cancel()
	k.SetActive(false)
	membership, err := s.c.cfg.Streams.Groups.Join(ctx, k.Queue.ID, m)
	return membership, aboutQueue(k.Queue.VHost, k.Queue.Name, err)
}

// SetActive records whether the client has been activated as a single active consumer. Any goroutine may call it.
func (k *StreamSubscription) SetActive(active bool) { k.active.Store(active) }

// Active is false while a single active consumer waits for its turn. Any goroutine may call it.
func (k *StreamSubscription) Active() bool { return k.active.Load() }

// CheckAccess checks the read permission again.
func (k *StreamSubscription) CheckAccess() error {
	return k.listed.session.c.CheckQueueAccess(auth.Read, k.Queue.Name)
}

// Seek moves to another start.
func (k *StreamSubscription) Seek(ctx context.Context, start leader.Start) error {
	c := k.listed.session.c
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	resolved, err := c.resolveChunkStart(ctx, k.Queue.ID, start)
	if err == nil {
		err = k.reader.Seek(ctx, resolved)
	}
	if err == nil {
		err = k.checkStart(ctx, start)
	}
	return err
}

// Rewind returns to a message that was read but not sent.
func (k *StreamSubscription) Rewind(ctx context.Context, seq uint64) error {
	return k.reader.Seek(ctx, leader.Start{From: leader.FromSeq, Seq: seq})
}

// Position returns the sequence number that is read next.
func (k *StreamSubscription) Position() uint64 { return k.reader.Position() }

// End returns the sequence number after the last committed message that the subscription knows of.
func (k *StreamSubscription) End() uint64 { return k.reader.End() }

// Read waits for messages and for memory, and passes the next chunks to encode, which must not keep them. They are in message form. The
// bytes that encode returns count against the memory budget until Release.
func (k *StreamSubscription) Read(ctx context.Context, encode func([]queue.StreamChunk) (bytes int, err error)) error {
	return k.read(ctx, false, func(read *queue.StreamBuffer) (bytes int, borrows bool, err error) {
		bytes, err = encode(read.Chunks)
		return bytes, false, err
	})
}

// ChunkEncoder encodes the chunks of one read, and returns the memory of the result. If borrows is set, the result also refers to the
// chunks' data, which then stays valid and counts against the memory budget until Release.
type ChunkEncoder func(read *queue.StreamBuffer) (bytes int, borrows bool, err error)

// ReadWhole is like Read, for whole chunks in either form. See queue.StreamBuffer.Whole.
func (k *StreamSubscription) ReadWhole(ctx context.Context, encode ChunkEncoder) error {
	return k.read(ctx, true, encode)
}

func (k *StreamSubscription) read(ctx context.Context, whole bool, encode ChunkEncoder) error {
	if err := k.reader.Await(ctx); err != nil {
		return err
	}
	k.memory.buffer.Whole = whole
	err := k.memory.read(ctx, k.reader, encode)
	k.noteRead(k.memory.buffer.Removed)
	return err
}

// Release frees the memory of the encoded chunks.
func (k *StreamSubscription) Release() {
	if m := &k.memory; m.lent != nil {
		streamSpaces.Put(m.lent)
		m.lent = nil
	}
	k.memory.holder.ReleaseAll()
}

// Abandon keeps borrowed data from being overwritten after Release. Call it if a write may still be in progress.
func (k *StreamSubscription) Abandon() { k.memory.lent = nil }

// Delivered counts messages that were sent to the client.
func (k *StreamSubscription) Delivered(messages int) {
	k.reader.Delivered(messages)
	k.listed.CountDeliveries(messages, 0)
}

// Finish frees all memory for deliveries.
func (k *StreamSubscription) Finish() {
	k.Release()
	k.memory.holder.End()
}

// Close removes the subscription. It must be called once.
func (k *StreamSubscription) Close() {
	k.reader.Close()
	k.listed.Unlist()
}

func (k *StreamSubscription) describe() ConsumerInfo {
	l := k.listed
	return ConsumerInfo{
		Connection: &l.session.c.Info, Queue: k.Queue.ID, Tag: l.Tag, NoAck: true, Arguments: l.Arguments,
		Active: k.Active(), WaitingForMemory: l.Memory.Waiting(), NextSeq: k.next.Load(),
	}
}

const (
	// A read from a stream takes maxStreamRead bytes if the budget has room, and minStreamRead otherwise. Every consumer gets the memory for
	// the smaller read without waiting. The larger one holds the chunk of a full batch.
	minStreamRead = 3 << 10
	maxStreamRead = 320 << 10
	// streamCopies counts the stored form of a chunk and its encoded form.
	streamCopies = 2
)

// errReadFull ends a read with the chunks that it has. The reader does not return it.
var errReadFull = errors.New("the memory for this read is used up")

// streamSpaces holds the buffers for reads of the full size.
var streamSpaces = sync.Pool{New: func() any { return new([maxStreamRead]byte) }}

// readMemory keeps the reads of a StreamSubscription within the memory budget.
type readMemory struct {
	holder    *inflight.Holder
	overdraft atomic.Int64 // encoded bytes that exceeded both the reservation and the budget
	buffer    queue.StreamBuffer
	space     *[maxStreamRead]byte // from streamSpaces, or nil
	lent      *[maxStreamRead]byte // the space of the previous read, while the encoded chunks refer to it

	reserved, used int64 // of the current read
}

func (m *readMemory) read(ctx context.Context, reader leader.StreamReader, encode ChunkEncoder) error {
	if m.buffer.Stalled == nil {
		m.buffer.Stalled = m.release
	}
	defer m.release()
	m.buffer.Removed, m.buffer.LastChunk = 0, 0
	if err := m.reserve(ctx, streamCopies*minStreamRead, streamCopies*maxStreamRead); err != nil {
		return err
	}
	if m.reserved >= streamCopies*maxStreamRead {
		m.space = streamSpaces.Get().(*[maxStreamRead]byte)
		m.buffer.Reuse(m.space[:])
	}
	m.buffer.Reserve = func(bytes int) error {
		m.used += streamCopies * int64(bytes)
		switch {
		case m.used <= m.reserved:
			return nil
		case len(m.buffer.Chunks) > 0:
			m.used -= streamCopies * int64(bytes)
			return errReadFull
		}
		return m.reserve(ctx, m.used, m.used)
	}
	maxBytes := m.reserved / streamCopies * 7 / 8 // a read may exceed its limit by one entry
	if err := reader.Read(ctx, &m.buffer, int(maxBytes)); err != nil {
		return err
	}
	bytes, borrows, err := encode(&m.buffer)
	if borrows {
		bytes += m.lend()
	}
	if bytes > 0 {
		m.holder.Arrive(1, int64(bytes), &m.overdraft)
	}
	return err
}

// lend keeps the data of the current read until Release, and returns the memory that it holds.
func (m *readMemory) lend() (bytes int) {
	bytes = int(m.used / streamCopies)
	allocated := m.buffer.Allocated()
	if m.space == nil || allocated == 0 {
		return bytes
	}
	m.lent, m.space = m.space, nil
	if allocated <= maxStreamRead { // all of it is in the space
		bytes -= allocated
	}
	return bytes + maxStreamRead
}

// release frees the memory of the current read.
func (m *readMemory) release() {
	m.buffer.Reuse(nil)
	if m.space != nil {
		streamSpaces.Put(m.space)
	}
	m.space, m.reserved, m.used = nil, 0, 0
	m.holder.Unreserve()
}

// reserve replaces the reservation. It holds no memory while it waits, so readers of large messages cannot deadlock.
func (m *readMemory) reserve(ctx context.Context, least, most int64) error {
	m.reserved = m.holder.TryReserve(least, most)
	if m.reserved > 0 {
		return nil
	}
	granted := make(chan struct{})
	m.holder.Reserve(least, func() { close(granted) })
	if !wait.On(ctx, granted) {
		return ctx.Err()
	}
	m.reserved = least
	return nil
}
