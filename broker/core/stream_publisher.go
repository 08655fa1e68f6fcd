package core

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// maxKeptExtensions limits the buffer that a publisher reuses for each entry's filter value and reference.
const maxKeptExtensions = 1 << 10

// noProperties is an empty AMQP 0-9-1 property list. It is never changed.
var noProperties [2]byte

// recordOverhead has the size that each record of a sub-batch adds to the log, however well it compresses.
var recordOverhead [4]byte

// StreamPublisherOptions describe a StreamPublisher.
type StreamPublisherOptions struct {
	Reference       string // turns on deduplication, unless it is empty
	MaxUncompressed int    // bytes of a sub-batch
	// Confirms receives the outcome of each entry, with its publishing ID as the tag. An entry that is not stored because the stream has been
	// deleted is never confirmed.
	Confirms confirm.Listener
}

// StreamPublisher publishes entries of the stream protocol directly to one stream. As in RabbitMQ, it needs the write permission for that
// stream, and bypasses exchanges, interceptors and the firehose. Only the client's goroutine may use it.
//
// A named publisher is unusable after any failure, because the stream refuses all later IDs. Otherwise a resend of the failed entry would
// be dropped as a duplicate, and confirmed. Its entries also fail once another publisher is created with the same reference.
type StreamPublisher struct {
	Queue *topology.Queue // must not be changed
	// StoredID is the highest publishing ID that was stored for the reference when the publisher was created, or 0.
	StoredID uint64
	// More is set by the caller while it publishes an entry that is not the last of its frame.
	More bool

	s          *Session // has the publisher's statistics and flow control state
	reference  []byte
	generation uint64
	limits     streamentry.Limits
	checkedAt  time.Time // the arrival time of the input for which the permission was last checked
	p          Publication
	extensions queue.Extensions
	outcomes   streamOutcomes
	highest    uint64 // the highest ID that was sent
	chunks     chunkRamp
}

// streamOutcomes counts a StreamPublisher's confirmed entries.
type streamOutcomes struct {
	next      confirm.Listener
	confirmed atomic.Uint64
	inFlight  *entriesInFlight // nil unless the publisher is named
}

func (o *streamOutcomes) Confirmed(ids []uint64, err error) {
	if err == nil {
		o.confirmed.Add(uint64(len(ids)))
	}
	o.next.Confirmed(ids, err)
	o.inFlight.finish(len(ids))
}

// NewStreamPublisher returns a publisher, which the caller must close. A resource alarm blocks only its entries.
func (c *Client) NewStreamPublisher(ctx context.Context, stream string, o StreamPublisherOptions) (*StreamPublisher, error) {
	q, err := c.usableStream(ctx, stream, auth.Write)
	if err != nil {
		return nil, err
	}
	if err := checkReference("publisher reference", o.Reference); err != nil {
		return nil, err
	}
	sp := &StreamPublisher{Queue: q, reference: []byte(o.Reference), outcomes: streamOutcomes{next: o.Confirms}}
	sp.limits = streamentry.Limits{Uncompressed: o.MaxUncompressed, Message: int(c.cfg.MaxMessageBytes)}
	sp.p.Message = queue.Message{Properties: noProperties[:], TTL: queue.NoTTL}
	sp.p.Route.Queues = []queue.ID{q.ID}
	sp.s, err = c.NewSession(ctx, SessionOptions{Confirms: &sp.outcomes})
	if err != nil {
		return nil, err
	}
	sp.s.addTargets(sp.p.Route.Queues)
	if o.Reference == "" {
		return sp, nil
	}
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	err = whenLoaded(ctx, func() (err error) {
		sp.generation, sp.StoredID, err = c.cfg.Streams.Tracking.DeclarePublisher(ctx, q.ID, o.Reference)
		return err
	})
	if err != nil {
		sp.s.Close()
		return nil, aboutQueue(q.VHost, q.Name, err)
	}
	sp.outcomes.inFlight = c.b.namedPublishers.add(publisherName{q.ID, o.Reference}, sp.generation, c)
	return sp, nil
}

// CheckAccess checks the write permission again.
func (sp *StreamPublisher) CheckAccess() error {
	return sp.s.c.CheckQueueAccess(auth.Write, sp.Queue.Name)
}

// Admit must precede the entries of each frame. It checks the metadata lease and the permission, and waits while an alarm blocks the stream.
//
// Admit, Publish and PublishBatch may call Conn.Attend. They return ErrSessionStopped if the publisher was closed meanwhile.
func (sp *StreamPublisher) Admit(ctx context.Context) error {
	c := sp.s.c
	c.watchFlow()
	received := c.requestTime()
	sp.chunks.beginFrame(received, sp.s.publishes.done.Load() == sp.s.publishes.sent)
	if !c.cfg.Lease.Covers(received) {
		sp.checkedAt = time.Time{}
		if err := sp.s.awaitPublishLease(ctx, nil, received, true); err != nil {
			return err
		}
	}
	if sp.checkedAt != received {
		if err := sp.CheckAccess(); err != nil {
			return err
		}
		sp.checkedAt = received
	}
	return sp.s.checkAlarms(ctx, nil, sp.p.Route.Queues, false)
}

// Publish publishes one message. The caller sets e's ID and filter value. Publish blocks while a quota applies or too many bytes are in
// flight. If it returns an error, the entry gets no outcome.
func (sp *StreamPublisher) Publish(ctx context.Context, e *queue.StreamEntry, data []byte) error {
	s, m := sp.s, &sp.p.Message
	if err := s.c.CheckBodySize(uint64(len(data))); err != nil {
		return err
	}
	if len(sp.reference) > 0 {
		e.Publisher, e.Generation = sp.reference, sp.generation
		e.Previous, e.HasPrevious = sp.highest, sp.outcomes.confirmed.Load() < s.publishes.sent // a confirmed entry needs no check
	}
	sp.extensions = e.AppendTo(sp.extensions[:0])
	m.Body, m.Extensions = data, sp.extensions
	err := s.checkQuotas(ctx, &sp.p)
	if err == nil {
		sp.highest = max(sp.highest, e.ID)
		sp.count(len(data))
		err = sp.send(ctx, e.ID)
	}
	m.Body, m.Extensions = nil, nil // do not keep the front end's read buffer in memory
	if cap(sp.extensions) > maxKeptExtensions {
		sp.extensions = nil
	}
	return err
}

func (sp *StreamPublisher) send(ctx context.Context, id uint64) error {
	receipt := confirm.Receipt{Confirms: confirmedOutcomes{sp.s}, Tag: id, MayFail: true, MustStore: true}
	receipt.More, receipt.EndsBatch = sp.More, sp.chunks.endsChunk(!sp.More)
	sp.outcomes.inFlight.send()
	err := sp.s.sendTo(ctx, sp.p.Route.Queues, &sp.p.Message, receipt)
	if err != nil {
		sp.outcomes.inFlight.finish(1)
	}
	return err
}

func (sp *StreamPublisher) count(bytes int) {
	sp.s.publishes.sent++
	n := sp.s.pendingTally()
	n.published[stats.Publish]++
	n.published[stats.PublishConfirm]++
	n.published[stats.Routed]++
	n.sizes.Note(uint64(bytes))
}

// PublishBatch is like Publish, for a sub-batch. The caller also sets e's records, codec and uncompressed size.
func (sp *StreamPublisher) PublishBatch(ctx context.Context, e *queue.StreamEntry, data []byte) error {
	if err := sp.validate(ctx, e, data); err != nil {
		return err
	}
	if sp.s.c.quotas.Limited() {
		empty := Publication{Message: queue.Message{Body: recordOverhead[:]}}
		for range e.Records - 1 { // rate quotas count every record
			if err := sp.s.checkQuotas(ctx, &empty); err != nil {
				return err
			}
			empty.Message.Extensions = nil
		}
	}
	return sp.Publish(ctx, e, data)
}

// validate decompresses a sub-batch within the memory budget, so that no consumer can meet a sub-batch that it cannot read.
func (sp *StreamPublisher) validate(ctx context.Context, e *queue.StreamEntry, data []byte) error {
	if err := sp.limits.Check(e, data); err != nil {
		return errorf(PreconditionFailed, "%v", err)
	}
	c := sp.s.c
	var memory Partial
	defer c.ReleasePartial(&memory)
	if err := c.ReservePartial(&memory, 0, streamentry.DecompressedSize(e)); err != nil {
		return err
	}
	if err := c.AwaitMemory(ctx); err != nil {
		return err
	}
	if sp.s.stopped.Load() {
		return ErrSessionStopped
	}
	if err := sp.limits.Validate(e, data); err != nil {
		return errorf(PreconditionFailed, "%v", err)
	}
	return nil
}

// AwaitOutcomes waits until the published entries have their outcomes, or until ctx ends.
func (sp *StreamPublisher) AwaitOutcomes(ctx context.Context) error { return sp.s.publishes.await(ctx) }

// Close removes the publisher. Entries in flight still get their outcomes.
func (sp *StreamPublisher) Close() {
	sp.s.Close()
	sp.outcomes.inFlight.close()
}
