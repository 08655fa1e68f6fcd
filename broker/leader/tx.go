package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/leader/internal/txn"
	"github.com/warrenmq/warren/broker/queue"
)

var (
	// ErrTxUnknown means that the outcome of a transaction is unknown. The transaction is still atomic.
	ErrTxUnknown = errors.New("transaction outcome unknown")
	// ErrTxUnfinished means that a transaction is committed, but some queues have yet to apply it.
	ErrTxUnfinished = errors.New("transaction committed, but not yet visible in every queue")
)

// TxAbortedError means that a transaction was aborted. No part of it will ever be committed.
type TxAbortedError struct{ queue.TxRefusal }

func (e *TxAbortedError) Error() string {
	return fmt.Sprintf("transaction aborted: %v (queue %d)", e.Reason, e.Queue)
}

// MaxTxBytes limits the encoded size of one queue group's share of a transaction, so that it fits into a log entry.
const MaxTxBytes = 1000 << 20

// KeepPreparedInterval is how often a transaction's coordinator tells the prepared participants that it is still running.
const KeepPreparedInterval = 500 * time.Millisecond

// TxPeers gives access to the logs holding the other parts of a transaction. Its methods retry until ctx ends.
type TxPeers interface {
	// Resolve asks the primary, the log that decides a transaction, for the outcome. A transaction not committed by then is aborted.
	Resolve(ctx context.Context, primary queue.TxTarget, id queue.TxID) (committed bool, err error)
	// Finish returns when a participant has applied its part of a committed transaction, or no longer stores that part.
	Finish(ctx context.Context, participant queue.TxTarget, id queue.TxID) error
}

// TxRequest is one step of a transaction for one log.
type TxRequest struct {
	Command queue.Tx
	// Messages holds the messages of a TxCommit or TxPrepare, as encoded by queue.Builder.SealCarried. It may be nil.
	Messages []byte
	// From is the edge that holds the deliveries in Command.Settlements.
	From EdgeID
}

// Transact applies a step of a transaction, and returns the transaction's state in this log. After an error, the step may or may not have
// been applied. Retrying the step is safe.
func (e *Engine) Transact(ctx context.Context, r TxRequest) (queue.TxResult, error) {
	if r.Command.Step == queue.TxCommit && len(r.Command.Peers) > 0 {
		if err := e.log.AwaitDecisionPause(ctx); err != nil {
			return queue.TxResult{}, err
		}
	}
	if r.Command.Step == queue.TxPrepare && e.holds.Load() > 0 { // or a steady stream of transactions could keep the hold waiting
		return queue.TxResult{}, fmt.Errorf("%w: %w", ErrUnavailable, ErrRelocated)
	}
	return call(ctx, e, func(done func(queue.TxResult, error)) {
		if len(r.Command.Settlements) > 0 { // settling requires knowing which consumer holds each message, so wait until the takeover ends
			e.afterTakeover(func() { e.transactWhenVerified(ctx, r, done) })
			return
		}
		e.transact(r, done)
	})
}

// KeepPrepared tells the engine that the coordinator of a prepared part is still working on the transaction.
func (e *Engine) KeepPrepared(id queue.TxID) {
	e.loop.Post(func() { e.txs.KeepPrepared(id) })
}

// PreparedParts returns the number of transactions that are prepared in this engine's log and still await their outcome.
func (e *Engine) PreparedParts() (n int) {
	e.log.Locked(func(s *queue.State) { n = s.PreparedCount() })
	return n
}

// transactWhenVerified delays a step while outdated settings may make its settlements remove messages. See postponed.go.
// TxFinish needs no check: the settings were current at TxPrepare, so any later change is concurrent with the client's commit.
func (e *Engine) transactWhenVerified(ctx context.Context, r TxRequest, done func(queue.TxResult, error)) {
	waits := slices.ContainsFunc(r.Command.Settlements, func(t queue.TxSettlement) bool {
		q := e.runtimeOf(t.Queue)
		return q != nil && q.mayRemove(tracker.TxFate(&t), t.Returned) && !q.SettingsCurrent()
	})
	switch {
	case !waits:
		e.transact(r, done)
	case ctx.Err() != nil:
		done(queue.TxResult{}, errors.Join(ErrUnavailable, ctx.Err()))
	default:
		e.loop.At(&loop.Timer{Do: func() { e.transactWhenVerified(ctx, r, done) }}, time.Now().Add(settingsPoll))
	}
}

func (e *Engine) transact(r TxRequest, done func(queue.TxResult, error)) {
	e.txs.Step(txn.Request{Command: r.Command, Messages: r.Messages, From: tracker.Edge(r.From)}, func(result queue.TxResult, err error) {
		if err != nil {
			err = fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		done(result, err)
	})
}

// txHost implements txn.Host.
type txHost struct{ e *Engine }

func (h txHost) Queue(id queue.ID) *tracker.Queue {
	if q := h.e.runtimeOf(id); q != nil {
		return q.msgs
	}
	return nil
}

func (h txHost) Relocated(id queue.ID) bool {
	return errors.Is(h.e.Explain(id, ErrNoQueue), ErrRelocated)
}

func (h txHost) Unpin(msgs *tracker.Queue, t *queue.TxSettlement, committed bool) {
	if h.e.cfg.Frozen {
		h.e.touched(t.Queue)
	} else if q := h.e.queues[t.Queue]; q != nil && q.msgs == msgs {
		settle := func(by *tracker.Holder, seq uint64, f control.Fate) {
			h.e.settleOrPostpone(q, by, outcome{seq: seq, fate: f}, t.Returned)
		}
		msgs.Unpin(t, committed, settle, h.e.committed)
	}
}

func (h txHost) Transact(ctx context.Context, step queue.Tx) error {
	_, err := h.e.Transact(ctx, TxRequest{Command: step})
	return err
}
