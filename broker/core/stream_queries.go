package core

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
)

// StreamQueries reads a stream's bounds and publishing IDs, and reads and stores consumers' offsets. Each method needs the read permission.
type StreamQueries struct {
	Session *Session

	stored map[queue.ID]string // for each stream with stores since the last AwaitStores, the name of one consumer
}

// maxStoredStreams limits the streams that AwaitStores waits for.
const maxStoredStreams = 256

func checkReference(kind, name string) error {
	if len(name) > queue.MaxStreamName {
		return errorf(PreconditionFailed, "the %s has %d bytes, and the limit is %d", kind, len(name), queue.MaxStreamName)
	}
	return nil
}

// query finds a stream, and makes one call about it.
func (sq *StreamQueries) query(ctx context.Context, stream string, call func(context.Context, *topology.Queue) error) error {
	c := sq.Session.c
	q, err := c.usableStream(ctx, stream, auth.Read)
	if err != nil {
		return err
	}
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	return aboutQueue(q.VHost, q.Name, whenLoaded(ctx, func() error { return call(ctx, q) }))
}

func (sq *StreamQueries) tracking() StreamTracking { return sq.Session.c.cfg.Streams.Tracking }

// Bounds returns the range of a stream's messages. During a restore, it covers those that are loaded.
func (sq *StreamQueries) Bounds(ctx context.Context, stream string) (b leader.StreamBounds, err error) {
	err = sq.query(ctx, stream, func(ctx context.Context, q *topology.Queue) (err error) {
		b, err = sq.tracking().Bounds(ctx, q.ID)
		return err
	})
	return b, err
}

// Sequence returns the highest publishing ID that is stored for a reference, or 0. It first waits for the entries that this node has
// in flight under that reference, also from closed connections. Otherwise, the client could reuse their IDs for new messages, which the
// stream would then drop as duplicates.
func (sq *StreamQueries) Sequence(ctx context.Context, stream, reference string) (id uint64, err error) {
	c := sq.Session.c
	err = sq.query(ctx, stream, func(ctx context.Context, q *topology.Queue) (err error) {
		name := publisherName{q.ID, reference}
		if err := c.b.namedPublishers.await(ctx, name); err != nil {
			return fmt.Errorf("%w: publisher '%s' has unconfirmed entries: %w", leader.ErrUnavailable, reference, err)
		}
		own := c.b.namedPublishers.findOpen(name, func(e *entriesInFlight) bool { return e.client == c })
		if reader, ok := sq.tracking().(OwnSequenceReader); ok && own != nil {
			id, _, err = reader.OwnSequence(ctx, q.ID, reference, own.generation)
		} else {
			id, _, err = sq.tracking().Sequence(ctx, q.ID, reference)
		}
		return err
	})
	return id, err
}

// Offset returns a consumer's stored offset. A named consumer of another protocol has none while it is before offset 0.
func (sq *StreamQueries) Offset(ctx context.Context, stream, name string) (offset uint64, ok bool, err error) {
	err = sq.query(ctx, stream, func(ctx context.Context, q *topology.Queue) (err error) {
		offset, ok, err = sq.tracking().Offset(ctx, q.ID, name)
		return err
	})
	if offset == leader.BeforeFirstOffset {
		return 0, false, err
	}
	return offset, ok, err
}

// StoreOffset stores a consumer's offset, without waiting for the commit.
func (sq *StreamQueries) StoreOffset(ctx context.Context, stream, name string, offset uint64) error {
	q, err := sq.Session.c.usableStream(ctx, stream, auth.Read)
	if err != nil {
		return err
	}
	if name == "" {
		return errorf(PreconditionFailed, "cannot store an offset without a consumer name")
	}
	if err := checkReference("consumer name", name); err != nil {
		return err
	}
	sq.tracking().StoreOffset(q.ID, name, offset, nil)
	xmaps.Put(&sq.stored, q.ID, name)
	if len(sq.stored) >= maxStoredStreams {
		sq.AwaitStores(ctx)
	}
	return nil
}

// AwaitStores waits until other nodes can see the stored offsets. Call it before confirming the end of a subscription or of the connection.
// After a timeout, the node keeps retrying the stores.
func (sq *StreamQueries) AwaitStores(ctx context.Context) {
	if len(sq.stored) == 0 {
		return
	}
	c := sq.Session.c
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	defer clear(sq.stored)
	for id, name := range sq.stored {
		_, _, err := sq.tracking().Offset(ctx, id, name)
		if err != nil && Classify(err).Kind != NotFound && !errors.Is(err, leader.ErrStreamLoading) {
			c.b.slowCloses.Log(c.Logger(), "stored offsets are not committed yet; they are still being retried", "error", err)
			return
		}
	}
}

// Resolve returns the sequence number at which a StreamSubscription would start.
func (sq *StreamQueries) Resolve(ctx context.Context, stream string, start leader.Start) (seq uint64, err error) {
	c := sq.Session.c
	err = sq.query(ctx, stream, func(ctx context.Context, q *topology.Queue) error {
		reader, err := c.openStreamReader(ctx, q.ID, leader.Consumer{Tag: "stream.resolve-offset", Start: start})
		if err != nil {
			return err
		}
		defer reader.Close()
		seq = reader.Position()
		return nil
	})
	return seq, err
}
