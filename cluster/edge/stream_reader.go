package edge

import (
	"cmp"
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamread"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/inflight"
)

// streamReader implements leader.StreamReader: a cursor that is registered as a direct consumer.
type streamReader struct {
	*streamread.Cursor
	s *subscription
}

// OpenReader adds a consumer that reads a stream's chunks, beginning at c.Start. It uses only the Tag, Start and SeekLater of c.
func (e *Edge) OpenReader(ctx context.Context, id queue.ID, c leader.Consumer) (leader.StreamReader, error) {
	if !e.readsReplicas() {
		return nil, errors.Join(leader.ErrUnavailable, errNoDirectRead)
	}
	c.Start.From = cmp.Or(c.Start.From, leader.FromNext)
	var sink consume.NoDeliveries // the reader learns of its stream's deletion through its cursor
	h, err := e.subscribeDirect(ctx, id, leader.Consumer{Tag: c.Tag, Start: c.Start, SeekLater: c.SeekLater}, inflight.Unlimited, sink)
	if err != nil {
		return nil, err
	}
	return &streamReader{h.s.direct.cursor, h.s}, nil
}

// Seek resolves a start other than a sequence number with a temporary consumer, so that it has the same guarantees as OpenReader.
func (r *streamReader) Seek(ctx context.Context, start leader.Start) error {
	if err := r.Err(); err != nil {
		return err
	}
	seq := start.Seq
	if start.From != leader.FromSeq {
		probe, err := r.s.a.e.OpenReader(ctx, r.s.queue, leader.Consumer{Tag: r.s.consumer.Tag, Start: start})
		if err != nil {
			return err
		}
		seq = probe.Position()
		probe.Close()
	}
	r.s.direct.seek = nil
	r.SetPosition(seq)
	r.Delivered(0)
	return nil
}

func (r *streamReader) Await(ctx context.Context) error {
	if err := r.s.direct.finishSeek(ctx); err != nil {
		return err
	}
	return r.Cursor.Await(ctx)
}

func (r *streamReader) Read(ctx context.Context, into *queue.StreamBuffer, maxBytes int) error {
	if err := r.s.direct.finishSeek(ctx); err != nil {
		return err
	}
	before := r.Position()
	r.Stalled = into.Stalled
	err := r.Cursor.Read(ctx, into, maxBytes)
	if r.Position() != before {
		r.Delivered(0)
	}
	return err
}

func (r *streamReader) Delivered(messages int) {
	r.s.lock()
	defer r.s.a.mu.Unlock()
	if r.s.state == consuming {
		r.s.advance(r.Position(), messages)
	}
}

func (r *streamReader) Close() { (&Subscription{r.s}).Release(leader.Interrupt) }

// NextSeq returns the sequence number of a stream consumer's next message, or 0 if the number is unknown.
func (h *Subscription) NextSeq() uint64 {
	h.s.lock()
	defer h.s.a.mu.Unlock()
	return h.s.next
}
