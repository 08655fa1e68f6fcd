package stream

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/stream/frame"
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
	for _, p := range ps.list() {
		if reference != "" && p.reference == reference && p.stream.Queue.Name == stream {
			return p
		}
	}
	return nil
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
	c, p := ps.c, ps.get(m.Publisher)
	if p != nil && p.failed.Load() {
		c.dropStream(p.stream.Queue)
		p = nil
	}
	if p == nil {
		refused := ps.refuseEntries(m, frame.NoPublisher)
		c.client.CountRefusedPublish(&core.Error{Kind: core.Internal, Text: "the publisher is not declared, or the broker has removed it"}, int(refused))
		return nil
	}
	c.clock.Pause()
	defer c.clock.Resume()
	err := p.publish(ctx, &m)
	if err != nil && ctx.Err() == nil {
		ps.handleRefusal(ctx, p, m, err)
	}
	return nil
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
