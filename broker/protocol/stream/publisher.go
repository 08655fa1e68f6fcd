package stream

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// errEntryRefused replaces confirm.ErrRefused in the log, because a stream is never full. The stream does not report its reason.
var errEntryRefused = errors.New("the stream refused the entry, usually because another publisher has declared the same reference; " +
	"it also refuses entries while it is being deleted or restored, and after it has forgotten the publisher")

// publisher is one declared publisher.
type publisher struct {
	c         *conn
	id        uint8
	reference string
	stream    *core.StreamPublisher

	published, confirmed, errored atomic.Uint64
	failed                        atomic.Bool // the connection's goroutine must drop the stream

	mu     sync.Mutex
	closed bool // nothing more may be sent, because the client can give the ID to another publisher
}

// publish publishes a frame's entries. After an error, m holds the entries that were not published.
func (p *publisher) publish(ctx context.Context, m *frame.Publish) error {
	var e frame.PublishEntry
	var count uint64
	err := p.stream.Admit(ctx)
	for rest := *m; err == nil && rest.Next(&e); {
		entry := queue.StreamEntry{ID: e.ID, Filter: e.Filter, HasFilter: e.HasFilter, Records: e.Records, Codec: e.Codec, Uncompressed: e.Uncompressed}
		if e.Batch {
			err = p.stream.PublishBatch(ctx, &entry, e.Data)
		} else {
			err = p.stream.Publish(ctx, &entry, e.Data)
		}
		if err == nil {
			m.Entries = rest.Entries
			count++
		}
	}
	p.published.Add(count)
	return err
}

// Confirmed implements confirm.Listener.
//
// A named publisher gets no error for an entry that the stream failed to store. Client libraries do not resend an entry after an error, and
// an application's later resend would be dropped as a duplicate. The publisher is removed instead, as after a leader failure in RabbitMQ.
// The client then declares it again, and resends its unconfirmed entries in order.
func (p *publisher) Confirmed(ids []uint64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
	case err == nil:
		p.confirmed.Add(uint64(len(ids)))
		p.c.out.sendConfirm(p.id, ids)
	case p.reference == "":
		p.errored.Add(uint64(len(ids)))
		response := frame.PublishError{Publisher: p.id}
		for _, id := range ids {
			response.Failures = append(response.Failures, frame.Failure{ID: id, Code: frame.Unavailable})
		}
		p.c.out.send(0, &response)
	case !p.failed.Load():
		p.failed.Store(true)
		if errors.Is(err, confirm.ErrRefused) {
			err = errEntryRefused
		}
		p.c.server.refusals.Log(p.c.client.Logger(),
			"named publisher removed after a failed publish; the client must declare it again and resend, unless another producer has declared the same reference",
			"stream", p.stream.Queue.Name, "reference", p.reference, "publishing_id", ids[0], "error", err)
		p.c.client.Wake()
	}
}

func (p *publisher) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.stream.Close()
}

func (p *publisher) describe() core.StreamPublisherInfo {
	return core.StreamPublisherInfo{
		ID: p.id, Stream: p.stream.Queue.Name, Queue: p.stream.Queue.ID, Reference: p.reference,
		Published: p.published.Load(), Confirmed: p.confirmed.Load(), Errored: p.errored.Load(),
	}
}
