package stream

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/stream/frame"
	"github.com/warrenmq/warren/internal/xslices"
)

// maxFailures limits the entries of one PublishError frame.
const maxFailures = 1024

// publishers handles a connection's publishers, on the connection's goroutine.
type publishers struct {
	c *conn
	registry[publisher]
	queried queriedIDs
}

func (ps *publishers) declare(ctx context.Context, m *frame.DeclarePublisher) (err error) {
	c := ps.c
	if ps.get(m.Publisher) != nil {
		return refuse(frame.PreconditionFailed, "publisher ID %d is in use", m.Publisher)
	}
	stream := topology.CleanName(m.Stream)
	if other := ps.named(stream, m.Reference); other != nil {
		return refuse(frame.PreconditionFailed, "publisher %d of this connection already has the reference '%s'", other.id, m.Reference)
	}
	p := &publisher{c: c, id: m.Publisher, reference: m.Reference}
	options := core.StreamPublisherOptions{Reference: m.Reference, MaxUncompressed: c.server.cfg.MaxUncompressedBytes, Confirms: p}
	p.stream, err = c.client.NewStreamPublisher(ctx, m.Stream, options)
	if err != nil {
		return err
	}
	if ps.queried.below(stream, m.Reference, p.stream.StoredID) {
		p.close()
		return refuse(frame.Unavailable, "another connection has raised the publishing ID of '%s' to %d since this connection queried it; query it again",
			m.Reference, p.stream.StoredID)
	}
	ps.queried.forget(stream, m.Reference)
	ps.put(p.id, p)
	return nil
}

// named returns the publisher with a reference, or nil.
func (ps *publishers) named(stream, reference string) *publisher {
	return xslices.Find(ps.list(), func(p *publisher) bool {
		return reference != "" && p.reference == reference && p.stream.Queue.Name == stream
	})
}

// sequence returns a reference's highest stored publishing ID.
func (ps *publishers) sequence(ctx context.Context, m *frame.QueryPublisherSequence) (uint64, error) {
	id, err := ps.c.queries.Sequence(ctx, m.Stream, m.Reference)
	stream := topology.CleanName(m.Stream)
	if err == nil && len(m.Reference) <= queue.MaxStreamName && ps.named(stream, m.Reference) == nil {
		ps.queried.remember(stream, m.Reference, id)
	}
	return id, err
}

func (ps *publishers) delete(ctx context.Context, id uint8) error {
	p := ps.get(id)
	if p == nil {
		return refuse(frame.NoPublisher, "there is no publisher %d", id)
	}
	ps.awaitOutcomes(ctx, func(other *publisher) bool { return other == p })
	ps.close(p)
	return nil
}

func (ps *publishers) close(p *publisher) {
	ps.remove(p.id)
	p.close()
}

func (ps *publishers) closeAll() {
	for _, p := range ps.list() {
		ps.close(p)
	}
}

// drop removes the publishers of a stream, and returns their number.
func (ps *publishers) drop(stream string) (dropped int) {
	for _, p := range ps.list() {
		if p.stream.Queue.Name == stream {
			ps.close(p)
			dropped++
		}
	}
	return dropped
}

// awaitOutcomes lets the entries in flight get their confirms. A nil selection means all publishers. After a timeout, the entries are still
// being retried, and the client regards them as unconfirmed.
func (ps *publishers) awaitOutcomes(ctx context.Context, selected func(*publisher) bool) {
	ctx, cancel := ps.c.client.CallContext(ctx)
	defer cancel()
	for _, p := range ps.list() {
		if selected != nil && !selected(p) {
			continue
		}
		if err := p.stream.AwaitOutcomes(ctx); err != nil {
			ps.c.client.Logger().Debug("continuing before published entries are confirmed", "stream", p.stream.Queue.Name, "error", err)
			return
		}
	}
}

// publish handles a Publish frame. It returns an error only if the connection must end.
func (ps *publishers) publish(ctx context.Context, payload []byte) error {
	var m frame.Publish
	if err := m.Parse(payload); err != nil {
		return err
	}
	ps.publishEntries(ctx, m)
	return nil
}

func (ps *publishers) publishEntries(ctx context.Context, m frame.Publish) {
	c, p := ps.c, ps.get(m.Publisher)
	if p != nil && p.failed.Load() {
		c.dropStream(p.stream.Queue)
		p = nil
	}
	if p == nil {
		refused := ps.refuseEntries(m, frame.NoPublisher)
		c.client.CountRefusedPublish(&core.Error{Kind: core.Internal, Text: "the publisher is not declared, or the broker has removed it"}, int(refused))
		return
	}
	c.clock.Pause()
	defer c.clock.Resume()
	err := p.publish(ctx, &m)
	if err != nil && ctx.Err() == nil {
		ps.handleRefusal(ctx, p, m, err)
	}
}

// handleRefusal fails the refused entry and, like RabbitMQ, the rest of its frame. A named publisher is removed: see publisher.Confirmed.
func (ps *publishers) handleRefusal(ctx context.Context, p *publisher, rest frame.Publish, err error) {
	code, named := ps.c.result(frame.KeyPublish, err), p.reference != ""
	refused := uint64(1)
	if !named || code != frame.Unavailable {
		refused = ps.refuseEntries(rest, code)
		p.errored.Add(refused)
	}
	ps.c.client.CountRefusedPublish(coreError(err), int(refused))
	if (named || code == frame.AccessRefused) && ps.get(p.id) == p {
		ps.awaitOutcomes(ctx, func(other *publisher) bool { return other == p })
		ps.c.dropStream(p.stream.Queue)
	}
}

// refuseEntries sends an error for each entry, and returns their number.
func (ps *publishers) refuseEntries(m frame.Publish, code frame.Code) (count uint64) {
	response := frame.PublishError{Publisher: m.Publisher}
	var e frame.PublishEntry
	for m.Next(&e) {
		count++
		response.Failures = append(response.Failures, frame.Failure{ID: e.ID, Code: code})
		if len(response.Failures) == maxFailures || len(m.Entries) == 0 {
			ps.c.out.send(0, &response)
			response.Failures = response.Failures[:0]
		}
	}
	return count
}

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
		p.stream.More = len(rest.Entries) > 0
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

// maxQueriedIDs is the number of publishers that a connection can have.
const maxQueriedIDs = 256

// queriedIDs holds the latest publishing IDs that a connection has queried for references that it has not declared, oldest first.
//
// The Go client queries before it declares, and only the declaration fences a lost connection. If that connection stores entries in
// between, the client would number new messages with IDs that are already taken. The declaration must then fail.
type queriedIDs []queriedID

type queriedID struct {
	stream, reference string
	id                uint64
}

func (q queriedIDs) index(stream, reference string) int {
	return slices.IndexFunc(q, func(e queriedID) bool { return e.stream == stream && e.reference == reference })
}

func (q *queriedIDs) remember(stream, reference string, id uint64) {
	q.forget(stream, reference)
	if len(*q) == maxQueriedIDs {
		*q = slices.Delete(*q, 0, 1)
	}
	*q = append(*q, queriedID{stream, reference, id})
}

func (q *queriedIDs) forget(stream, reference string) {
	if i := q.index(stream, reference); i >= 0 {
		*q = slices.Delete(*q, i, i+1)
	}
}

// below reports whether the connection has queried a lower ID than the given one.
func (q queriedIDs) below(stream, reference string, id uint64) bool {
	i := q.index(stream, reference)
	return i >= 0 && q[i].id < id
}
