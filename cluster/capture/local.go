package capture

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// readIndexTimeout is the time limit for one request to a leader, in case the leader hangs.
	readIndexTimeout = 2 * time.Second
	retryPause       = 50 * time.Millisecond
	alarmPoll        = time.Second
)

var (
	errNoReplica = errors.New("it has no replica of the group")
	errNoLeader  = errors.New("the group has no reachable leader; a majority of its replicas must be running")
	errTimeout   = fmt.Errorf("timed out after %v", stepTimeout)
	errDiskAlarm = errors.New("a disk alarm was raised, and the backup was keeping disk space from being freed; " +
		"add disk space, or back up when the backlog is smaller")

	errMoving = fmt.Errorf("%w; run the backup again when the move has ended", queue.ErrInTransit)

	errIncomplete         = errors.New("its replica lacks data or disk space")
	errNoRunningReplica   = errors.New("none of its replicas is on a running node")
	errNoBackups          = errors.New("its version of Warren does not support backups; finish the upgrade first")
	errLeaderHasNoBackups = errors.New("the group's leader is too old")
	errNoSteps            = errors.New("its version of Warren does not support consistent backups; finish the upgrade first")
)

// localSource is a capture of a replica on this node.
type localSource struct {
	service *Service
	group   *group.Group
	capture *group.Capture
	queues  []queue.ID // the queues that cut copies
	// ctx ends when the capture stops protecting the log from compaction. context.Cause gives the reason.
	ctx    context.Context
	cancel context.CancelCauseFunc
	ended  chan struct{}

	pausedFor atomic.Uint64 // ID of the backup that may have paused the group's leader, or 0

	copies map[queue.ID]*queue.Capture
	cutAt  time.Time
}

func (s *Service) startLocal(ctx context.Context, id uint64, queues []queue.ID, onlyIfComplete bool) (source, error) {
	g, ok := s.cfg.Group(id)
	if !ok {
		return nil, errNoReplica
	}
	if onlyIfComplete && g.Incomplete() { // a replica with a full disk would not catch up
		return nil, errIncomplete
	}
	step, cancel := context.WithTimeoutCause(ctx, stepTimeout, errTimeout)
	defer cancel()
	if _, err := s.catchUp(step, g, nil); err != nil {
		return nil, err
	}
	if onlyIfComplete && g.Incomplete() { // catching up may have added segments
		return nil, errIncomplete
	}
	if err := g.AwaitTransactions(step); err != nil {
		return nil, fmt.Errorf("wait for the outcome of a transaction: %w", err)
	}
	src := &localSource{service: s, group: g, capture: g.StartCapture(queues), queues: queues, ended: make(chan struct{})}
	src.ctx, src.cancel = context.WithCancelCause(ctx)
	go src.holdUntilEnd(s.cfg.DiskAlarm())
	return src, nil
}

// catchUp is a read barrier. It returns when the replica has applied every entry committed before the call. If step is not nil, the leader
// also performs its part of that backup step.
func (s *Service) catchUp(ctx context.Context, g *group.Group, step *pb.BackupStep) (*pb.BackupReadIndexReply, error) {
	for {
		reply, err := s.readIndex(ctx, g, step)
		if err == nil {
			if err := g.AwaitApplied(ctx, reply.Index); err != nil {
				return nil, fmt.Errorf("wait for the replica to catch up: %w", err)
			}
			return reply, nil
		}
		if errors.Is(err, errNoBackups) {
			return nil, fmt.Errorf("%w: %w", errLeaderHasNoBackups, err)
		}
		if !wait.Sleep(ctx, retryPause) {
			return nil, fmt.Errorf("%w (%w)", errNoLeader, err)
		}
	}
}

func (s *Service) readIndex(ctx context.Context, g *group.Group, step *pb.BackupStep) (*pb.BackupReadIndexReply, error) {
	ctx, cancel := context.WithTimeout(ctx, readIndexTimeout)
	defer cancel()
	switch leader := g.Leader(); leader {
	case "":
		return nil, errors.New("no leader is elected")
	case s.cfg.Self:
		return leaderBarrier(ctx, g, step, false)
	default:
		return s.remoteReadIndex(ctx, leader, g.ID(), step)
	}
}

// holdUntilEnd waits for the capture to end, then lets log compaction resume. If a disk alarm is raised meanwhile, it aborts the capture,
// because compaction may be needed to clear the alarm and unblock publishers. An alarm that was already set at the start (alarmed) does not
// abort it, so that an operator can still take a backup during an alarm.
func (src *localSource) holdUntilEnd(alarmed bool) {
	defer close(src.ended)
	defer src.resume()
	defer src.capture.Release()
	poll := time.Tick(alarmPoll)
	for wait.On(src.ctx, poll) {
		before := alarmed
		if alarmed = src.service.cfg.DiskAlarm(); alarmed && !before {
			src.cancel(errDiskAlarm)
		}
	}
}

func (src *localSource) close() {
	src.cancel(nil)
	<-src.ended
}

func (src *localSource) cut() (messages, bytes uint64, err error) {
	step, cancel := context.WithTimeoutCause(src.ctx, stepTimeout, errTimeout)
	defer cancel()
	_, err = src.service.catchUp(step, src.group, nil)
	if err == nil {
		src.copies, err = src.capture.Cut()
		src.cutAt = time.Now()
	}
	if err == nil {
		err = src.checkServed(src.queues)
	}
	if src.ctx.Err() != nil { // an ended capture no longer records dead letters, so the copies may be incomplete
		return 0, 0, context.Cause(src.ctx)
	}
	messages, bytes = src.size()
	return messages, bytes, err
}

// checkServed fails if a move has kept one of the queues out of the copies. Such a queue would otherwise be backed up as empty.
func (src *localSource) checkServed(queues []queue.ID) (err error) {
	src.group.Locked(func(s *queue.State) {
		for _, id := range queues {
			if _, moved := s.Relocation(id); moved && src.copies[id] == nil {
				err = errMoving
			}
		}
	})
	return err
}

func (src *localSource) size() (messages, bytes uint64) {
	for _, c := range src.copies {
		messages += c.QueuedCount + c.ScheduledCount + c.DeadLetterCount
		bytes += c.Bytes
	}
	return messages, bytes
}

func (src *localSource) read(queues []queue.ID, copied map[queue.ID]queue.Position, emit func(backup.Record) error) error {
	copies := make([]section, len(queues))
	for i, id := range queues {
		copies[i].Capture = src.copies[id]
		if copies[i].Capture == nil { // the queue has not been configured or published to yet
			copies[i].Capture = &queue.Capture{NextSeq: 1}
		}
		if p, ok := copied[id]; ok {
			copies[i].copied = &p
		}
	}
	return writeSections(copies, src.cutAt, storage{payload: src.payload, segment: src.segment}, emit)
}

func (src *localSource) segment(s queue.Segment, from uint64, into *queue.StreamBuffer, maxBytes int) error {
	err := src.capture.ReadSegment(s, from, into, maxBytes)
	if src.ctx.Err() != nil {
		return context.Cause(src.ctx)
	}
	return err
}

func (src *localSource) payload(index uint64) ([]byte, error) {
	payload, err := src.capture.Payload(index)
	if src.ctx.Err() != nil {
		return nil, context.Cause(src.ctx)
	}
	return payload, err
}

// step performs one step of a consistent cut on this replica.
func (src *localSource) step(request *pb.BackupCaptureRequest) (*pb.BackupCaptureReply, error) {
	ctx, cancel := context.WithTimeoutCause(src.ctx, stepTimeout, errTimeout)
	defer cancel()
	step, reply := request.Step, new(pb.BackupCaptureReply)
	src.pausedFor.Store(step.Backup)
	cutting := step.Kind == pb.BackupStep_CUT
	if cutting {
		queues := convert[queue.ID](request.Queues)
		copies, err := src.capture.Copy(queues)
		if err != nil {
			return nil, err
		}
		src.copies, src.cutAt = copies, time.Now()
		if err := src.checkServed(queues); err != nil {
			return nil, err
		}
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
