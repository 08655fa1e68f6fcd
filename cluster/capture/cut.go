package capture

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// shortPause limits how long leaders pause during the first shortAttempts attempts at a cut. Later attempts use group.MaxPause.
	shortPause    = time.Second
	shortAttempts = 3
	// maxAttempts limits the number of attempts per cut. An attempt that fails with errDeletedQueue or errMoving does not count.
	maxAttempts = 6
	// retryPeriod is the time limit for retrying a cut. Cuts fail while a deleted queue still has pending dead letters. That can last for
	// 30 s, so retryPeriod must be longer.
	retryPeriod = 45 * time.Second
)

var (
	errSplit        = errors.New("a committed transaction was not yet applied in all of its queue groups")
	errDeletedQueue = errors.New("a deleted queue still has dead letters for other queues")
	errMoreGroups   = errors.New("a new queue or a transaction involved another queue group")
	errOlderLeader  = errors.New("a queue group's leader runs an older version of Warren, which cannot pause for a backup; " +
		"finish the upgrade, or stop the clients")
)

// Cut captures all selected replicated queues at a single instant during the call. No transaction is partly applied at that instant. The
// result is usable until ctx is done. Errors wrap leader.ErrUnavailable.
//
// The argument "expected" lists the queues known before the call. The view callback must read the current definitions and return the queues
// to capture. Clients are blocked while the callback runs. Cut may call it several times, and the captured instant falls within the last of
// those calls.
func (s *Service) Cut(ctx context.Context, expected []*topology.Queue, view func(context.Context) ([]*topology.Queue, error)) (*Capture, error) {
	if err := s.takeSlot(); err != nil {
		return nil, err
	}
	k := &cutter{service: s, view: view, needed: byGroup(expected), leaderless: make(map[uint64]bool)}
	c, err := k.run(ctx)
	if err != nil {
		<-s.slots
		return nil, unavailable{err}
	}
	return c, nil
}

// cutter takes a consistent cut of all groups, retrying on failure. A group takes part even if none of its queues is being backed up,
// because a deleted queue there may still be dead-lettering into a queue that is. A group is skipped only if it has no leader and is not in
// cutter.needed.
type cutter struct {
	service    *Service
	view       func(context.Context) ([]*topology.Queue, error)
	needed     map[uint64][]*topology.Queue // groups that hold a queue to back up or a transaction's commit decision
	leaderless map[uint64]bool
}

func (k *cutter) run(ctx context.Context) (*Capture, error) {
	began, failures := time.Now(), 0
	retry := backoff.Exponential{First: retryPause, Limit: 2 * time.Second}
	for {
		a := &attempt{cutter: k, id: rand.Uint64() | 1, limit: shortPause}
		if failures >= shortAttempts {
			a.limit = group.MaxPause
		}
		err := a.run(ctx)
		if err == nil {
			return a.capture, nil
		}
		a.capture.release()
		if !errors.Is(err, errDeletedQueue) && !errors.Is(err, errMoving) {
			failures++
		}
		switch {
		case a.final && !a.opening:
			return nil, err
		case a.olderLeader && failures >= shortAttempts:
			return nil, fmt.Errorf("%w (%w)", errOlderLeader, err)
		case failures == maxAttempts || time.Since(began) > retryPeriod:
			return nil, fmt.Errorf("cannot capture all queues at one instant; run the backup again. The last attempt failed: %w", err)
		}
		if !wait.Sleep(ctx, retry.Next()) {
			return nil, context.Cause(ctx)
		}
	}
}

// attempt is one try at a consistent cut. The package documentation lists its steps.
type attempt struct {
	*cutter
	id      uint64 // nonzero ID that identifies this attempt in pause requests
	limit   time.Duration
	capture *Capture
	groups  map[uint64][]*topology.Queue // the groups that take part

	mu          sync.Mutex // guards the fields below and cutter.leaderless during a step
	final       bool       // whether the failure is permanent, so that a retry is pointless
	opening     bool       // whether a replica was not open yet; a group that seems to be down may then be starting too
	olderLeader bool
}

// replies holds each group's reply to a step.
type replies map[uint64]*pb.BackupCaptureReply

func (a *attempt) run(ctx context.Context) error {
	ctx, a.capture = a.service.newCapture(ctx)
	a.capture.needsSteps = true
	if err := a.start(ctx); err != nil {
		return err
	}
	timeout := time.AfterFunc(stepTimeout, a.capture.cancel) // by stepTimeout, the leaders' pauses have expired, so give up on this attempt
	err := a.finishTransactions()
	if err == nil {
		err = a.cut(ctx)
	}
	if !timeout.Stop() {
		return errors.Join(errTimeout, err)
	}
	return err
}

func (a *attempt) start(ctx context.Context) error {
	a.groups = make(map[uint64][]*topology.Queue)
	for _, id := range a.service.cfg.Groups() {
		if !a.leaderless[id] {
			a.groups[id] = nil
		}
	}
	maps.Copy(a.groups, a.needed)
	err := inEach(a.groups, func(id uint64) error {
		err := a.capture.start(ctx, id, nil)
		a.mu.Lock()
		defer a.mu.Unlock()
		_, needed := a.needed[id]
		down := errors.Is(err, errNoLeader) || errors.Is(err, errNoRunningReplica)
		if down && !needed {
			a.leaderless[id] = true
			return nil
		}
		a.final = a.final || down || errors.Is(err, errLeaderHasNoBackups)
		a.opening = a.opening || (errors.Is(err, errNoReplica) && !down)
		return err
	})
	maps.DeleteFunc(a.groups, func(id uint64, _ []*topology.Queue) bool { return a.capture.sources[id] == nil })
	return err
}

// finishTransactions pauses new commit decisions and waits until all groups have applied the decided transactions.
func (a *attempt) finishTransactions() error {
	deadline := time.Now().Add(a.limit)
	states, err := a.step(pb.BackupStep_PAUSE_DECISIONS, nil)
	if err != nil {
		return err
	}
	if len(states.decided()) == 0 {
		return a.check(states)
	}
	for { // poll at least once more: a group's first reply may predate its part of a transaction that is now decided
		states, err = a.step(pb.BackupStep_INSPECT, nil)
		if err == nil {
			err = a.check(states)
		}
		if !errors.Is(err, errSplit) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}

// cut pauses all groups, reads the definitions and copies the queues.
func (a *attempt) cut(ctx context.Context) error {
	states, err := a.step(pb.BackupStep_PAUSE_PROPOSALS, nil)
	if err != nil {
		return err
	}
	queues, err := a.view(ctx)
	if err != nil {
		a.final = ctx.Err() == nil
		return err
	}
	selected := byGroup(queues)
	maps.Copy(a.needed, selected)
	if err := a.check(states); err != nil {
		return err
	}
	sizes, err := a.step(pb.BackupStep_CUT, selected)
	if err != nil {
		return err
	}
	c := a.capture
	c.noteGroups(queues)
	for id, size := range sizes {
		c.messages += size.Messages
		c.bytes += size.Bytes
		if len(selected[id]) == 0 {
			c.sources[id].close()
			delete(c.sources, id)
		}
	}
	return nil
}

// step performs one step of the cut in all groups and returns their replies.
func (a *attempt) step(kind pb.BackupStep_Kind, queues map[uint64][]*topology.Queue) (replies, error) {
	all := make(replies, len(a.groups))
	step := &pb.BackupStep{Kind: kind, Backup: a.id, LimitMillis: uint32(a.limit.Milliseconds())}
	err := inEach(a.groups, func(id uint64) error {
		reply, err := a.capture.sources[id].step(&pb.BackupCaptureRequest{Step: step, Queues: convert[uint64](idsOf(queues[id]))})
		if err != nil {
			return fmt.Errorf("node %s: %w", a.capture.nodes[id], err)
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		all[id], a.olderLeader = reply, a.olderLeader || !reply.SupportsSteps
		return nil
	})
	return all, err
}

// check returns an error if the groups' states cannot be backed up, for example because a transaction is partly applied. "Partly applied"
// means that the primary group has stored the commit decision, but some part of the transaction is still only prepared.
//
// A deleted queue with pending dead letters fails the check too, because a backup has no section for them.
func (a *attempt) check(states replies) error {
	decided, split := states.decided(), false
	for _, state := range states {
		if slices.ContainsFunc(state.DeadLettering, func(id uint64) bool { return !a.service.cfg.Defined(queue.ID(id)) }) {
			return errDeletedQueue
		}
		for _, part := range state.Prepared {
			split = split || decided[txID(part)]
			if states[part.Primary] == nil {
				a.needed[part.Primary] = nil
			}
		}
	}
	for id := range a.needed {
		if states[id] == nil {
			return errMoreGroups
		}
	}
	if split {
		return errSplit
	}
	return nil
}

func (all replies) decided() map[queue.TxID]bool {
	decided := make(map[queue.TxID]bool)
	for _, reply := range all {
		for _, tx := range reply.Decided {
			decided[txID(tx)] = true
		}
	}
	return decided
}

func txID(tx *pb.BackupTransaction) queue.TxID {
	return queue.TxID{Coordinator: queue.Session{Incarnation: tx.Incarnation, Epoch: tx.Epoch}, Number: tx.Number}
}
