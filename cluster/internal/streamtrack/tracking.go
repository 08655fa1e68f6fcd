package streamtrack

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

// Tracking implements core.StreamTracking. Reads are served by the leader, under its Raft lease.
type Tracking struct {
	client *client
	stores *stores
}

// StoreOffset stores a consumer's offset in the background. Failures are logged and counted.
func (t *Tracking) StoreOffset(q queue.ID, name string, offset uint64, done func(error)) {
	t.stores.store(offsetKey{q, name}, offset, done)
}

// DeleteOffset reports whether the name had an offset. If a response is lost, it may report false for an offset that it has deleted.
func (t *Tracking) DeleteOffset(ctx context.Context, q queue.ID, name string) (bool, error) {
	done := make(chan error, 1)
	c := &change{offsetKey: offsetKey{q, name}, delete: true, done: func(err error) { done <- err }}
	t.stores.submit(c)
	select {
	case err := <-done:
		return c.found, err
	case <-ctx.Done():
		return false, errors.Join(leader.ErrUnavailable, ctx.Err())
	}
}

// Offset returns a consumer's stored offset.
func (t *Tracking) Offset(ctx context.Context, q queue.ID, name string) (offset uint64, ok bool, err error) {
	if err := t.stores.await(ctx, q); err != nil {
		return 0, false, err
	}
	reply, err := t.client.query(ctx, q, queryTimeout, &pb.TrackingRequest{Request: &pb.TrackingRequest_Offset{Offset: []byte(name)}})
	return reply.GetValue(), reply.GetFound(), err
}

// Sequence returns the highest publishing ID that is stored for a named publisher. No entry that a node has accepted earlier can raise it.
func (t *Tracking) Sequence(ctx context.Context, q queue.ID, reference string) (id uint64, ok bool, err error) {
	reply, err := t.client.query(ctx, q, commitTimeout, &pb.TrackingRequest{Request: &pb.TrackingRequest_Sequence{Sequence: []byte(reference)}})
	return reply.GetValue(), reply.GetFound(), err
}

// Bounds returns the range of a stream's messages.
func (t *Tracking) Bounds(ctx context.Context, q queue.ID) (leader.StreamBounds, error) {
	reply, err := t.client.query(ctx, q, queryTimeout, &pb.TrackingRequest{Request: &pb.TrackingRequest_Bounds{Bounds: true}})
	return fromBounds(reply), err
}

// Tracking lists a stream's stored offsets and publishing IDs.
func (t *Tracking) Tracking(ctx context.Context, q queue.ID) (leader.StreamTracking, error) {
	if err := t.stores.await(ctx, q); err != nil {
		return leader.StreamTracking{}, err
	}
	reply, err := t.client.query(ctx, q, queryTimeout, &pb.TrackingRequest{Request: &pb.TrackingRequest_List{List: true}})
	return leader.StreamTracking{Bounds: fromBounds(reply), Offsets: fromPositions(reply.GetOffsets()), Publishers: fromPositions(reply.GetPublishers())}, err
}

func fromBounds(r *pb.TrackingReply) leader.StreamBounds {
	return leader.StreamBounds{First: r.GetFirst(), LastChunk: r.GetLastChunk(), Next: r.GetNext()}
}

func fromPositions(positions []*pb.TrackingPosition) (list []leader.StreamPosition) {
	for _, p := range positions {
		list = append(list, leader.StreamPosition{Name: string(p.Name), Value: p.Value})
	}
	return list
}
