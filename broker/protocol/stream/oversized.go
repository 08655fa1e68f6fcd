package stream

import (
	"context"
	"fmt"
	"sync"

	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/stream/frame"
)

const (
	// maxPublishBytes limits a Publish frame that exceeds the negotiated size, unless a single entry may be larger.
	maxPublishBytes = 256 << 20
	// maxHeldBytes is room for the confirms of about a million entries.
	maxHeldBytes = 8 << 20
)

// oversized handles a frame above the negotiated size. The Python, .NET and Rust clients batch messages by time or count, and do not
// compare a batch with that size.
//
// The entries of such a Publish frame are published as they arrive, so the connection needs memory for only one of them. Each piece counts
// as a frame of its own: a refused entry fails the rest of its piece, and a truncated entry does not undo the earlier pieces.
type oversized struct{ c *conn }

// handle reads the frame at the start of the input. For any command but Publish, it returns tooLarge.
func (o oversized) handle(ctx context.Context, tooLarge error) error {
	c := o.c
	m, left, err := o.readHeader(ctx, tooLarge)
	if err != nil {
		return err
	}
	c.input.midFrame = true
	c.out.held.begin(c.client.NewResponseShare())
	defer func() {
		c.input.midFrame = false
		c.out.release()
	}()
	for left > 0 && ctx.Err() == nil {
		m.Entries, err = o.readEntries(ctx, m, left)
		if err != nil {
			return err
		}
		left -= len(m.Entries)
		if left == 0 {
			c.out.release()
		}
		c.publishers.publishEntries(ctx, m)
		c.out.writer.AwaitRoom(ctx)
	}
	return nil
}

// readHeader returns a Publish command without its entries, and their size.
func (o oversized) readHeader(ctx context.Context, tooLarge error) (m frame.Publish, entryBytes int, _ error) {
	const keyEnd, headerEnd = frame.SizeBytes + 2, frame.SizeBytes + frame.PublishHeaderBytes
	in := &o.c.input
	b, err := in.peek(ctx, keyEnd)
	if err != nil {
		return m, 0, err
	}
	if frame.KeyOf(b[frame.SizeBytes:]) != frame.KeyPublish {
		return m, 0, tooLarge
	}
	size, err := frame.Size(b, max(maxPublishBytes, o.c.server.maxEntryBytes(), in.limit))
	if err != nil {
		return m, 0, err
	}
	if size < frame.PublishHeaderBytes {
		return m, 0, tooLarge
	}
	if _, err := in.peek(ctx, headerEnd); err != nil {
		return m, 0, err
	}
	err = m.Parse(in.take(headerEnd)[frame.SizeBytes:])
	return m, size - frame.PublishHeaderBytes, err
}

// readEntries waits for one complete entry, and returns all that have arrived. The frame has left more bytes.
func (o oversized) readEntries(ctx context.Context, m frame.Publish, left int) ([]byte, error) {
	in, limit := &o.c.input, o.c.server.maxEntryBytes()
	in.endReservation()
	for need := 1; ; {
		unread, err := in.peek(ctx, need)
		if err != nil {
			return nil, err
		}
		m.Entries = unread[:min(len(unread), left)]
		complete, next := m.Measure()
		switch {
		case complete > 0:
			return in.take(complete), nil
		case next > int64(left):
			return nil, fmt.Errorf("%w: Publish with a truncated entry", frame.ErrMalformed)
		case next > int64(limit):
			return nil, fmt.Errorf("%w: it has an entry of %d bytes, and max_message_size allows %d", frame.ErrTooLarge, next, limit)
		}
		need = int(next)
	}
}

// heldResponses keeps an outbox's responses back until an oversized frame has arrived completely. Clients rely on that order: the Python
// client registers its callbacks only after it has written the frame, and would miss earlier confirms.
type heldResponses struct {
	mu      sync.Mutex
	holding bool
	frames  []byte
	share   budget.Share
}

func (h *heldResponses) begin(share budget.Share) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.holding, h.share = true, share
}

// respond queues or holds a response. If there is no memory to hold it, the hold ends early.
func (o *outbox) respond(response output) bool {
	h := &o.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if size := len(h.frames) + len(response.frames); h.holding && size <= maxHeldBytes && h.share.Resize(size) {
		h.frames = append(h.frames, response.frames...)
		response.pooled.free()
		return true
	}
	o.releaseLocked()
	return o.writer.Send(response, outputBytes+cap(response.frames))
}

// release ends the hold, and queues the held responses.
func (o *outbox) release() {
	o.held.mu.Lock()
	defer o.held.mu.Unlock()
	o.releaseLocked()
}

func (o *outbox) releaseLocked() {
	h := &o.held
	if len(h.frames) > 0 {
		o.writer.Send(output{frames: h.frames}, outputBytes+cap(h.frames))
		h.share.Close()
	}
	h.holding, h.frames = false, nil
}
