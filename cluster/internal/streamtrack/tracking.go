package streamtrack

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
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
		if err == nil && !c.found {
			_, _, err = t.Offset(ctx, q, name) // fails if a restore may still load the name
		}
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
	return t.OwnSequence(ctx, q, reference, 0)
}

// OwnSequence implements core.OwnSequenceReader.
func (t *Tracking) OwnSequence(ctx context.Context, q queue.ID, reference string, generation uint64) (id uint64, ok bool, err error) {
	r := &pb.TrackingRequest{OwnGeneration: generation, Request: &pb.TrackingRequest_Sequence{Sequence: []byte(reference)}}
	reply, err := t.client.query(ctx, q, commitTimeout, r)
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
	return leader.StreamBounds{
		First: r.GetFirst(), LastChunk: r.GetLastChunk(), Next: r.GetNext(), Unused: r.GetUnused(), Loading: r.GetLoading(),
	}
}

func fromPositions(positions []*pb.TrackingPosition) (list []leader.StreamPosition) {
	for _, p := range positions {
		list = append(list, leader.StreamPosition{Name: string(p.Name), Value: p.Value})
	}
	return list
}

// queryTimeout limits one attempt of a query, because a leader can fail without closing its connection.
const queryTimeout = 1500 * time.Millisecond

var errLevel = fmt.Errorf("%w: stored offsets and consumer groups need cluster level %d; upgrade all nodes", leader.ErrUnavailable, level.Fourth)

// client sends requests to the leaders of queue groups.
type client struct {
	cfg   *Config
	local *server

	numbers     atomic.Uint64 // numbers this process's stores and reports
	leaderships sync.Map      // the last known leadership ID, by queue group
}

func (c *client) groupOf(q queue.ID) (uint64, error) {
	if c.cfg.Level() < level.Fourth {
		return 0, errLevel
	}
	group, ok := c.cfg.Leaders.GroupOf(q)
	if !ok {
		return 0, leader.ErrNoQueue
	}
	return group, nil
}

// query sends a request about a stream until it succeeds or ctx ends.
func (c *client) query(ctx context.Context, q queue.ID, timeout time.Duration, r *pb.TrackingRequest) (*pb.TrackingReply, error) {
	group, err := c.groupOf(q)
	if err != nil {
		return nil, err
	}
	return c.call(ctx, group, timeout, func() *pb.TrackingRequest {
		return &pb.TrackingRequest{Queue: uint64(q), OwnGeneration: r.OwnGeneration, Request: r.Request}
	})
}

// call sends a request until it succeeds or ctx ends. Each attempt has a timeout, and gets a new request from build.
func (c *client) call(ctx context.Context, group uint64, timeout time.Duration, build func() *pb.TrackingRequest) (reply *pb.TrackingReply, err error) {
	var stillLoading bool
	err = c.cfg.Leaders.Retry(ctx, group, func(ctx context.Context, node string) (err error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		reply, err = c.attempt(ctx, node, group, build)
		if stillLoading = errors.Is(err, leader.ErrStreamLoading); stillLoading {
			return nil // the caller decides whether to wait
		}
		return err
	})
	if stillLoading {
		return nil, leader.ErrStreamLoading
	}
	if err != nil {
		return nil, fmt.Errorf("queue group %d: %w: %w", group, leader.ErrUnavailable, err)
	}
	return reply, nil
}

// attempt builds a request only after it knows the leadership that the request is for, as streamgroup.Coordinator requires.
func (c *client) attempt(ctx context.Context, node string, group uint64, build func() *pb.TrackingRequest) (*pb.TrackingReply, error) {
	known, _ := c.leaderships.Load(group)
	id, _ := known.(uint64)
	for range 2 {
		r := build()
		r.Group, r.Leadership = group, id
		reply, err := c.send(ctx, node, r)
		if err != nil || reply.Leadership == id {
			return reply, err
		}
		id = reply.Leadership
		c.leaderships.Store(group, id)
	}
	return nil, leader.ErrNotLeading
}

func (c *client) send(ctx context.Context, node string, r *pb.TrackingRequest) (*pb.TrackingReply, error) {
	if node == c.cfg.Self.Node {
		return c.local.serve(ctx, c.cfg.Self, r)
	}
	conn, err := c.cfg.Conn(node)
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewStreamTrackingClient(conn).Call(ctx, r)
	if status.Code(err) == codes.FailedPrecondition {
		return nil, leader.ErrStreamLoading
	}
	return reply, err
}
