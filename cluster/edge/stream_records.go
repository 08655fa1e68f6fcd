package edge

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamread"
	"github.com/warrenmq/warren/internal/broker/consume"
)

// streamRecords turns a stream's chunks into messages: one for each record of a sub-batch, converted for protocols other than the stream
// protocol. It buffers the chunks of one read and one decompressed sub-batch.
type streamRecords struct {
	cursor *streamread.Cursor // positioned after the buffered chunks
	buffer *streamread.Buffer
	name   string
	next   uint64 // sequence number of the next message

	chunk       int // index of the chunk that follows entries
	entries     queue.StreamCursor
	stored      queue.Message // the entry that the opener has loaded
	first, end  uint64        // the sequence numbers of that entry
	opener      leader.StreamOpener
	openerBytes int // the part of the buffer's memory that is for the opener
	lacking     int // memory that the opener needs for the next entry, and did not get

	sink    consume.Sink
	started bool // a read has moved the position

	averageBytes int // stored size of a message in the last read
}

func (r *streamRecords) buffered() bool { return len(r.buffer.Chunks) > 0 }

// read fills the empty buffer. It may wait for memory and for a replica.
func (r *streamRecords) read(ctx context.Context, maxBytes int) error {
	if r.lacking > 0 {
		if err := r.buffer.Reserve(r.lacking); err != nil {
			return err
		}
		r.openerBytes, r.lacking, maxBytes = r.lacking, 0, 1
	}
	from := r.cursor.Position()
	err := r.cursor.Read(ctx, &r.buffer.StreamBuffer, maxBytes)
	if n := r.buffer.Removed; n > 0 {
		r.sink.Overtaken(n, !r.started)
	}
	r.started = r.started || r.cursor.Position() != from
	if !r.buffered() {
		r.reset(r.cursor.Position())
		return err
	}
	r.next = max(r.next, r.buffer.Chunks[0].First) // so that a repeated read does not report the removed messages again
	bytes, count := 0, 0
	for _, c := range r.buffer.Chunks {
		bytes, count = bytes+len(c.Data), count+int(c.Count)
	}
	r.averageBytes = bytes/count + 1
	return nil
}

// take returns the next buffered message. If there is none, the caller must reset r before it reads again.
func (r *streamRecords) take() (d leader.Delivery, ok bool, err error) {
	for r.next >= r.end {
		ok, err := r.loadEntry()
		if !ok {
			return d, false, err
		}
	}
	d = leader.Delivery{Seq: r.next, AppendedAt: r.buffer.Chunks[r.chunk-1].At, Message: r.stored}
	if r.entries.IsEntry {
		d.Message = r.opener.Record(int(r.next-r.first), r.name)
	}
	r.next++
	return d, true, nil
}

// loadEntry moves to the next entry. It returns false at the end of the buffer, or if there is no memory to decompress the entry.
func (r *streamRecords) loadEntry() (bool, error) {
	if r.lacking > 0 {
		return false, nil
	}
	for !r.entries.Advance() {
		if err := r.entries.Err(); err != nil || r.chunk == len(r.buffer.Chunks) {
			return false, err
		}
		r.entries.Reset(&r.buffer.Chunks[r.chunk])
		r.chunk++
	}
	first := r.entries.Seq
	r.next = max(r.next, first)
	if needed := leader.OpenerBytes(&r.entries.Entry, len(r.entries.Body())); needed > r.openerBytes {
		fits := r.buffer.TryUse(needed - r.openerBytes)
		if !fits {
			r.lacking = needed
			return false, nil
		}
		r.openerBytes = needed
	}
	r.stored, r.first, r.end = r.entries.Message(&r.stored), first, first+uint64(max(r.entries.Entry.Records, 1))
	if r.entries.IsEntry {
		r.opener.Load(&r.stored)
	}
	return true, nil
}

// pinnedBytes returns the memory that a message from take may keep alive.
func (r *streamRecords) pinnedBytes() int { return r.buffer.Used() - r.openerBytes }

// reset frees all memory, and makes the next read start at seq.
func (r *streamRecords) reset(seq uint64) {
	r.buffer.Empty()
	r.opener.Release()
	r.cursor.SetPosition(seq)
	r.entries, r.stored = queue.StreamCursor{}, queue.Message{Exchange: r.stored.Exchange, RoutingKey: r.stored.RoutingKey}
	r.next, r.chunk, r.end, r.openerBytes = seq, 0, 0, 0
}
