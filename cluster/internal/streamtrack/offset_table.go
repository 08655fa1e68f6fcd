package streamtrack

import (
	"context"
	"fmt"
	"sync"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// offsetTable is a leader's access to the stored offsets and publishing IDs of its queue group.
type offsetTable struct {
	log   leader.Log
	ended <-chan struct{}

	mu     sync.Mutex           // keeps each node's proposals in the order of their numbers
	latest map[string]attemptID // by ServerID
}

// attemptID orders one node's attempts to store offsets.
type attemptID struct{ epoch, number uint64 }

func (a attemptID) after(b attemptID) bool {
	return a.epoch > b.epoch || (a.epoch == b.epoch && a.number > b.number)
}

// commit applies a batch of changes in one log entry.
func (t *offsetTable) commit(ctx context.Context, from leader.EdgeID, batch *pb.TrackingChanges) ([]pb.TrackingOutcome, error) {
	if len(batch.GetChanges()) > maxBatch {
		return nil, fmt.Errorf("batch has %d offsets, but the limit is %d", len(batch.Changes), maxBatch)
	}
	commands := make([]queue.Command, len(batch.GetChanges()))
	for i, c := range batch.GetChanges() {
		if c.Delete {
			commands[i] = queue.DeleteOffset{Queue: queue.ID(c.Queue), Name: string(c.Name)}
		} else {
			commands[i] = queue.StoreOffsets{Queue: queue.ID(c.Queue), Offsets: []queue.NamedValue{{Name: string(c.Name), Value: c.Offset}}}
		}
	}
	var answers []queue.Result
	done := make(chan error, 1)
	t.propose(from.Node, attemptID{from.Epoch, batch.GetNumber()}, queue.EncodeCommands(commands...), func(a []queue.Result, err error) {
		answers = a
		done <- err
	})
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case err := <-done:
		return outcomesOf(answers), err
	}
}

// propose refuses an attempt that its sender has abandoned, because that attempt could overwrite a newer offset.
func (t *offsetTable) propose(node string, id attemptID, entry []byte, done func([]queue.Result, error)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case wait.Closed(t.ended):
		done(nil, leader.ErrNotLeading)
	case !id.after(t.latest[node]):
		done(nil, errOvertaken)
	default:
		t.latest[node] = id
		t.log.Propose(entry, done)
	}
}

func outcomesOf(answers []queue.Result) []pb.TrackingOutcome {
	outcomes := make([]pb.TrackingOutcome, len(answers))
	for i, a := range answers {
		switch {
		case a.Status == queue.NoQueue:
			outcomes[i] = pb.TrackingOutcome_TRACKING_NO_STREAM
		case len(a.Refused) > 0:
			outcomes[i] = pb.TrackingOutcome_TRACKING_FULL
		case a.Count == 0:
			outcomes[i] = pb.TrackingOutcome_TRACKING_NO_OFFSET
		}
	}
	return outcomes
}

// read serves a query. The sender has the stream's definition, so a stream that has not reached the group yet is empty.
func (t *offsetTable) read(r *pb.TrackingRequest, reply *pb.TrackingReply) {
	var offsets, publishers []queue.NamedValue
	t.log.Locked(func(s *queue.State) {
		q := s.Queue(queue.ID(r.Queue))
		if q == nil {
			reply.First, reply.Next = 1, 1
			return
		}
		switch request := r.Request.(type) {
		case *pb.TrackingRequest_Offset:
			reply.Value, reply.Found = q.Offset(string(request.Offset))
		case *pb.TrackingRequest_Sequence:
			reply.Value, reply.Found = q.Sequence(string(request.Sequence))
		case *pb.TrackingRequest_Declare:
			reply.Value, reply.Found = q.Sequence(string(request.Declare))
		case *pb.TrackingRequest_Bounds:
			reply.First, reply.LastChunk, reply.Next = q.Bounds()
			reply.Unused, reply.Loading = q.Unused(), loading(q)
		case *pb.TrackingRequest_List:
			reply.First, reply.LastChunk, reply.Next = q.Bounds()
			reply.Unused, reply.Loading = q.Unused(), loading(q)
			offsets, publishers = q.Offsets(), q.Publishers()
		}
	})
	reply.Offsets, reply.Publishers = toPositions(offsets), toPositions(publishers)
	for _, o := range reply.Offsets {
		o.Value = leader.ListedOffset(o.Value)
	}
}

func toPositions(values []queue.NamedValue) (positions []*pb.TrackingPosition) {
	for _, v := range values {
		positions = append(positions, &pb.TrackingPosition{Name: []byte(v.Name), Value: v.Value})
	}
	return positions
}

// appendLags locks the state for one stream at a time, so that a long listing does not hold up the log.
func (t *offsetTable) appendLags(lags []leader.ConsumerLag) []leader.ConsumerLag {
	var streams []queue.ID
	t.log.Locked(func(s *queue.State) {
		s.Each(func(q *queue.Queue) {
			if q.OffsetCount() > 0 {
				streams = append(streams, q.ID())
			}
		})
	})
	for _, id := range streams {
		t.log.Locked(func(s *queue.State) {
			q := s.Queue(id)
			if q == nil {
				return
			}
			for _, o := range q.Offsets() {
				next := leader.ResumeSeq(o.Value)
				lags = append(lags, leader.ConsumerLag{
					Queue: id, Name: o.Name, Offset: leader.ListedOffset(o.Value), Lag: q.MessagesFrom(next), Missed: s.RemovedBetween(id, next, q.NextSeq()),
				})
			}
		})
	}
	return lags
}
