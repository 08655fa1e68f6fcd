package capture

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
	pb "github.com/warrenmq/warren/proto"
)

// step performs one step of a consistent cut on this replica.
func (src *localSource) step(request *pb.BackupCaptureRequest) (*pb.BackupCaptureReply, error) {
	ctx, cancel := context.WithTimeoutCause(src.ctx, stepTimeout, errTimeout)
	defer cancel()
	step, reply := request.Step, new(pb.BackupCaptureReply)
	src.pausedFor.Store(step.Backup)
	cutting := step.Kind == pb.BackupStep_CUT
	if cutting {
		copies, err := src.capture.Copy(convert[queue.ID](request.Queues))
		if err != nil {
			return nil, err
		}
		src.copies, src.cutAt = copies, time.Now()
	}
	barrier, err := src.service.catchUp(ctx, src.group, step)
	if err != nil {
		return nil, err
	}
	reply.SupportsSteps = barrier.SupportsSteps
	if !cutting {
		src.capture.Mark(func(s *queue.State) { describe(s, reply) })
		return reply, nil
	}
	src.pausedFor.Store(0)
	reply.Messages, reply.Bytes = src.size()
	err = src.capture.UnchangedThrough(barrier.Index)
	if src.ctx.Err() != nil { // an ended capture no longer tracks changes, so the result of UnchangedThrough cannot be trusted
		return nil, context.Cause(src.ctx)
	}
	return reply, err
}

// describe adds a group's unfinished transactions to the reply, along with the queues that have pending dead letters.
func describe(s *queue.State, reply *pb.BackupCaptureReply) {
	encode := func(id queue.TxID, primary uint64) *pb.BackupTransaction {
		return &pb.BackupTransaction{Incarnation: id.Coordinator.Incarnation, Epoch: id.Coordinator.Epoch, Number: id.Number, Primary: primary}
	}
	for part := range s.PreparedParts() {
		reply.Prepared = append(reply.Prepared, encode(part.ID, part.Primary.Group))
	}
	for id := range s.TxDecisions() {
		reply.Decided = append(reply.Decided, encode(id, 0))
	}
	s.Each(func(q *queue.Queue) {
		if q.PendingDeadLetters() > 0 {
			reply.DeadLettering = append(reply.DeadLettering, uint64(q.ID()))
		}
	})
}

// resume unpauses the group's leader if the capture was abandoned before the cut step.
func (src *localSource) resume() {
	if backup := src.pausedFor.Load(); backup != 0 {
		step := &pb.BackupStep{Kind: pb.BackupStep_CUT, Backup: backup}
		_, _ = src.service.readIndex(context.WithoutCancel(src.ctx), src.group, step) // ignore errors, because the pauses expire on their own
	}
}

// leaderBarrier performs the leader's part of a backup step and returns a read index. The step may be nil.
func leaderBarrier(ctx context.Context, g *group.Group, step *pb.BackupStep, forFollower bool) (*pb.BackupReadIndexReply, error) {
	switch limit := time.Duration(step.GetLimitMillis()) * time.Millisecond; step.GetKind() {
	case pb.BackupStep_PAUSE_DECISIONS:
		g.Pauses().PauseDecisions(step.Backup, limit)
	case pb.BackupStep_PAUSE_PROPOSALS:
		g.Pauses().PauseProposals(step.Backup, limit)
	case pb.BackupStep_INSPECT, pb.BackupStep_CUT:
	default:
		return nil, fmt.Errorf("unknown backup step %d", step.Kind)
	}
	index, err := g.ReadIndex(ctx, false)
	if step.GetKind() == pb.BackupStep_CUT {
		g.Pauses().Resume(step.Backup)
	}
	if err == nil && forFollower { // cause another append now, because a follower learns that index is committed only from the next append
		_, err = g.ReadIndex(ctx, false)
	}
	return &pb.BackupReadIndexReply{Index: index, SupportsSteps: true}, err
}
