package restore

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// BeginCopy marks each stream as being copied until FinishCopy; see queue.MarkCopy. Request.Backup identifies the copy.
func (s *Service) BeginCopy(ctx context.Context, r Request) (Report, error) {
	return s.markCopy(ctx, r, r.Backup, Partial)
}

// FinishCopy lets clients use each stream as it is. It ends any copy, so it does not need Request.Backup.
func (s *Service) FinishCopy(ctx context.Context, r Request) (Report, error) {
	if len(r.Queues) == 0 {
		return Report{}, fmt.Errorf("%w: it lists no stream", ErrInvalid)
	}
	r.Backup = max(r.Backup, 1) // each requires an ID
	return s.markCopy(ctx, r, 0, Complete)
}

func (s *Service) markCopy(ctx context.Context, r Request, id uint64, state State) (Report, error) {
	var tooOld error
	s.Definitions.View(func(t *topology.Topology) { tooOld = t.RequireLevel(level.Fifth, "marking a stream as being copied") })
	return s.each(ctx, r, func(want Queue) (Status, error) {
		if tooOld != nil {
			return Status{}, tooOld
		}
		q, ok := s.find(want.Name)
		switch {
		case !ok:
			return Status{State: Missing}, nil
		case q.Group == 0 || !s.settings(&q).Stream:
			return Status{State: Failed, Reason: "the queue is not a stream"}, nil
		}
		return Status{State: state}, s.applyBatch(ctx, q.ID, queue.EncodeCommands(queue.MarkCopy{Queue: q.ID, Copy: id}))
	})
}
