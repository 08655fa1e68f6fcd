package edge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// errNotSent means that a request failed without reaching any leader.
var errNotSent = errors.New("no leader was reachable")

func (t Target) tx() queue.TxTarget {
	return queue.TxTarget{Group: t.Group, Home: t.Home, Epoch: t.Epoch}
}

func fromTxTarget(t queue.TxTarget) Target {
	return Target{Group: t.Group, Home: t.Home, Epoch: t.Epoch}
}

// step applies one transaction step to t's log. It retries until ctx ends or t's home node is gone.
// part may be nil. Its messages are encoded for each attempt, so that the encoded copy is not kept while the step is replicated.
func (e *Edge) step(ctx context.Context, t Target, c queue.Tx, part *txPart) (queue.TxResult, error) {
	sent := false
	for tries := 0; ; tries++ {
		node, err := e.leaderOf(ctx, t)
		if err == nil && ctx.Err() == nil {
			var result queue.TxResult
			if result, err = e.stepAt(ctx, t, node, c, part); err == nil {
				return result, nil
			}
			sent = true
		}
		if (c.Step == queue.TxAbort || c.Step == queue.TxFinish) && e.cfg.removed(ctx, t) {
			return queue.TxResult{}, errHomeGone // the group had neither a decision nor a prepared part
		}
		if errors.Is(err, errHomeGone) || !pause(ctx, tries) {
			if err = errors.Join(err, ctx.Err()); !sent {
				err = errors.Join(errNotSent, err)
			}
			return queue.TxResult{}, err
		}
	}
}

// stepAt sends a step to one node. There is no timeout, because a large transaction or a slow disk can take a long time. To avoid waiting
// forever for a failed node, the call is canceled when another node becomes leader.
func (e *Edge) stepAt(ctx context.Context, t Target, node string, c queue.Tx, part *txPart) (queue.TxResult, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer e.onLeaderChange(ctx, t, node, cancel)()
	if node == e.cfg.Self.Node {
		engine, _, ok := e.cfg.Local.Engine(t.Group)
		if !ok {
			return queue.TxResult{}, leader.ErrNotLeading
		}
		return engine.Transact(ctx, leader.TxRequest{Command: c, Messages: part.encode(), From: e.cfg.Self})
	}
	reply, err := e.sendStep(ctx, node, &pb.TransactionStepRequest{Group: t.Group, Command: queue.EncodeCommands(c), Messages: part.encode()})
	refusal := queue.TxRefusal{Reason: queue.TxReason(reply.GetReason()), Queue: queue.ID(reply.GetQueue())}
	return queue.TxResult{Status: queue.TxStatus(reply.GetStatus()), Refusal: refusal}, err
}

func (e *Edge) sendStep(ctx context.Context, node string, r *pb.TransactionStepRequest) (*pb.TransactionStepReply, error) {
	conn, err := e.cfg.Conns.Conn(node)
	if err != nil {
		return nil, err
	}
	return pb.NewTransactionsClient(conn).Step(ctx, r)
}

// onLeaderChange polls until stop is called, and calls abort each time that node no longer serves t. An unresponsive node would
// otherwise block the caller. A poll in progress can call abort after stop has returned.
func (e *Edge) onLeaderChange(ctx context.Context, t Target, node string, abort func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	stopTimer := repeat(ctx, followEvery, func() {
		if now, err := e.leaderOf(ctx, t); errors.Is(err, errHomeGone) || (err == nil && now != node) {
			abort()
		}
	})
	return func() { stopTimer(); cancel() }
}

// repeat calls f periodically until ctx is done. stop only cancels the timer for the first call, so the caller must also cancel ctx.
func repeat(ctx context.Context, interval time.Duration, f func()) (stop func() bool) {
	return time.AfterFunc(interval, func() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for ctx.Err() == nil {
			f()
			wait.On(ctx, ticker.C)
		}
	}).Stop
}

// keepPrepared tells a participant that the coordinator is still working on the transaction. If these keepalives stop arriving, the
// participant aborts the transaction, and Commit starts over.
func (e *Edge) keepPrepared(ctx context.Context, t Target, id queue.TxID) {
	ctx, cancel := context.WithTimeout(ctx, leader.KeepPreparedInterval)
	defer cancel()
	node, err := e.leaderOf(ctx, t)
	switch {
	case err != nil:
	case node != e.cfg.Self.Node:
		_, err = e.sendStep(ctx, node, &pb.TransactionStepRequest{
			Group: t.Group, Command: queue.EncodeCommands(queue.Tx{Step: queue.TxForget, ID: id}), KeepAlive: true,
		})
	default:
		if engine, _, ok := e.cfg.Local.Engine(t.Group); ok {
			engine.KeepPrepared(id)
		}
	}
	if err != nil {
		e.logger.Debug("cannot reach a participant of a transaction", "group", t.Group, "error", err)
	}
}

// Resolve implements leader.TxPeers. If the primary was a transient log whose node is gone, any commit decision is lost, and Resolve
// reports the transaction as aborted.
func (e *Edge) Resolve(ctx context.Context, primary queue.TxTarget, id queue.TxID) (committed bool, err error) {
	abort := queue.Tx{Step: queue.TxAbort, ID: id, Refusal: queue.TxRefusal{Reason: queue.TxTimedOut}}
	result, err := e.step(ctx, fromTxTarget(primary), abort, nil)
	if err != nil && !errors.Is(err, errHomeGone) {
		return false, err
	}
	committed = result.Status == queue.TxCommitted
	e.txs.countResolved(committed)
	return committed, nil
}

// Finish implements leader.TxPeers.
func (e *Edge) Finish(ctx context.Context, participant queue.TxTarget, id queue.TxID) error {
	return e.finishPart(ctx, fromTxTarget(participant), queue.Tx{Step: queue.TxFinish, ID: id})
}

// finishPart sends a TxFinish step to one participant. If the participant's transient queues died with their node, it does nothing.
func (e *Edge) finishPart(ctx context.Context, t Target, finish queue.Tx) error {
	result, err := e.step(ctx, t, finish, nil)
	switch {
	case errors.Is(err, errHomeGone):
		return nil
	case err == nil && result.Status == queue.TxPrepared:
		return fmt.Errorf("group %d did not apply its prepared part: %w", t.Group, leader.ErrUnavailable)
	}
	return err
}

// txServer applies the steps that other nodes send.
type txServer struct {
	pb.UnimplementedTransactionsServer
	edge *Edge
}

// Step applies one transaction step to a group led by this node.
func (s *txServer) Step(ctx context.Context, r *pb.TransactionStepRequest) (*pb.TransactionStepReply, error) {
	caller, ok := s.edge.cfg.Caller(ctx)
	if !ok {
		return nil, status.Error(codes.Unauthenticated, "the calling node is not authenticated")
	}
	engine, _, ok := s.edge.cfg.Local.Engine(r.Group)
	if !ok {
		return nil, notLeading(r.Group)
	}
	c, err := queue.DecodeTx(r.Command, r.Messages)
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "transaction step: %v", err)
	}
	if r.KeepAlive {
		engine.KeepPrepared(c.ID)
		return &pb.TransactionStepReply{}, nil
	}
	s.edge.publishing.charge(len(r.Messages))
	s.edge.publishing.gate.MakeRoom(len(r.Messages)) // the engine copies the messages into a log entry
	defer s.edge.publishing.release(reservation{bytes: len(r.Messages)})
	step := leader.TxRequest{Command: c, Messages: r.Messages, From: caller}
	r.Messages = nil // gRPC keeps the request until the call returns
	result, err := engine.Transact(ctx, step)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.TransactionStepReply{Status: uint32(result.Status), Reason: uint32(result.Refusal.Reason), Queue: uint64(result.Refusal.Queue)}, nil
}
