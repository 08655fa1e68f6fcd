package edge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// abortTimeout limits the time that a coordinator spends telling a transaction's participants to abort. A participant that is not reached
// in time must ask the primary group for the outcome.
const abortTimeout = 2 * time.Second

// Transaction is a set of publishes and settlements that take effect together or not at all.
type Transaction struct {
	Messages    []queue.Routed
	Settlements []Settlement
}

// Settlement acknowledges, rejects or requeues some of a subscription's deliveries as part of a transaction.
type Settlement struct {
	Subscription *Subscription
	Outcome      leader.Outcome
	Ranges       []queue.Range
}

// Commit coordinates a transaction. It returns nil once the transaction is fully applied. The possible errors are *leader.TxAbortedError,
// leader.ErrTxUnknown and leader.ErrTxUnfinished. After an abort, the transaction's deliveries remain unacknowledged. Commit takes at most
// Config.PublishTimeout, plus any time spent waiting for memory or aborting. It needs cluster level 3.
func (e *Edge) Commit(ctx context.Context, tx Transaction) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	e.mu.RLock()
	if e.ctx != nil {
		defer context.AfterFunc(e.ctx, cancel)()
	}
	e.mu.RUnlock()
	memory, each, err := e.reserveCommit(ctx, tx.Messages)
	if err != nil {
		return errors.Join(aborted(queue.TxTimedOut, 0), err)
	}
	defer e.publishing.release(memory)
	if e.cfg.PublishTimeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, e.cfg.PublishTimeout)
		defer cancel()
	}
	held, err := heldDeliveries(tx.Settlements)
	if err == nil {
		err = e.commitWithRetries(ctx, tx.Messages, held, each)
	}
	e.txs.count(err)
	if err != nil {
		return err
	}
	for _, h := range held {
		h.forget()
	}
	for _, t := range tx.Settlements {
		if s := t.Subscription.s; s.reads() {
			s.settleRead(t.Outcome, t.Ranges...)
		}
	}
	return nil
}

func aborted(reason queue.TxReason, id queue.ID) error {
	return &leader.TxAbortedError{TxRefusal: queue.TxRefusal{Reason: reason, Queue: id}}
}

// commitWithRetries commits a transaction. After an abort with a temporary cause, it retries under a new transaction ID.
func (e *Edge) commitWithRetries(ctx context.Context, messages []queue.Routed, held []heldDelivery, each partRunner) error {
	began := time.Now()
	for tries := 0; ; tries++ {
		parts, err := e.split(messages, held)
		if err == nil {
			err = e.commitParts(ctx, parts, each)
		}
		abort, ok := errors.AsType[*leader.TxAbortedError](err)
		switch {
		case !ok, abort.Reason == queue.TxQueueDeleted && publishesTo(messages, abort.Queue):
			return err
		case abort.Reason == queue.TxQueueDeleted && (len(messages) == 0 || heldUntilDeleted(ctx, held, abort.Queue)):
			// A queue that the transaction consumed from was deleted, so retry without that queue's settlements. If the transaction also
			// publishes, retry only if no other consumer got the consumed messages. Such a consumer could have published the same results
			// already.
			held = slices.DeleteFunc(slices.Clone(held), func(h heldDelivery) bool { return h.Queue == abort.Queue })
			continue
		case abort.Reason == queue.TxQueueDeleting && time.Since(began) < deletionTimeout:
		case abort.Reason != queue.TxTimedOut && abort.Reason != queue.TxLocked:
			return err
		}
		if !pause(ctx, tries) {
			return err
		}
	}
}

// commitParts runs the commit protocol once. parts[0] is the primary, whose commit decides the whole transaction.
func (e *Edge) commitParts(ctx context.Context, parts []*txPart, each partRunner) error {
	if len(parts) == 0 {
		return nil
	}
	primary, participants := parts[0], parts[1:]
	id := queue.TxID{Coordinator: e.cfg.Session, Number: e.txs.begin(parts)}
	defer e.txs.end(id.Number, parts)
	alive, stop := context.WithCancel(ctx)
	defer stop()
	var peers []queue.TxTarget
	for _, p := range participants {
		peers = append(peers, p.target.tx())
		defer repeat(alive, leader.KeepPreparedInterval, func() { e.keepPrepared(alive, p.target, id) })()
	}

	err := each(ctx, participants, func(ctx context.Context, p *txPart) error { return e.prepare(ctx, id, p, primary) })
	if err == nil {
		err = e.decide(ctx, id, primary, peers)
	}
	if abort, ok := errors.AsType[*leader.TxAbortedError](err); ok {
		e.abort(ctx, id, participants, abort.TxRefusal)
	}
	if err != nil || len(participants) == 0 {
		return err
	}
	err = each(ctx, participants, func(ctx context.Context, p *txPart) error {
		return e.finishPart(ctx, p.target, e.txs.command(queue.TxFinish, id, p.target))
	})
	if err != nil {
		return fmt.Errorf("%w: %w", leader.ErrTxUnfinished, err)
	}
	e.txs.finished(primary.target, id.Number)
	return nil
}

// partRunner calls f for the parts of a transaction, and returns the first error.
type partRunner func(ctx context.Context, parts []*txPart, f func(context.Context, *txPart) error) error

// eachPartInTurn calls f for one part after the other, and stops at the first error.
func eachPartInTurn(ctx context.Context, parts []*txPart, f func(context.Context, *txPart) error) error {
	for _, p := range parts {
		if err := f(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// eachPart calls f for all parts concurrently. It cancels the other calls at the first error, and returns that error.
func eachPart(ctx context.Context, parts []*txPart, f func(context.Context, *txPart) error) (first error) {
	if len(parts) == 1 {
		return f(ctx, parts[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var calls sync.WaitGroup
	var failed sync.Once
	for _, p := range parts {
		calls.Go(func() {
			if err := f(ctx, p); err != nil {
				failed.Do(func() { first = err })
				cancel()
			}
		})
	}
	calls.Wait()
	return first
}

// beginPart sends a transaction part to its target's log. The step is TxPrepare or TxCommit.
func (e *Edge) beginPart(ctx context.Context, step queue.TxStep, id queue.TxID, p *txPart, peers []queue.TxTarget) (queue.TxResult, error) {
	c := e.txs.command(step, id, p.target)
	c.Peers, c.Settlements = peers, p.settlements
	if len(peers) > 0 { // this node may still be storing the transaction's previous part
		e.publishing.gate.AwaitRoom(ctx, p.messageSize)
	}
	return e.step(ctx, p.target, c, p)
}

// prepare asks a participant to prepare its part of a transaction. Any failure, even a lost response, is a definite abort, because the
// coordinator then never asks the primary to commit.
func (e *Edge) prepare(ctx context.Context, id queue.TxID, p, primary *txPart) error {
	result, err := e.beginPart(ctx, queue.TxPrepare, id, p, []queue.TxTarget{primary.target.tx()})
	switch {
	case err == nil && result.Status == queue.TxPrepared:
		return nil
	case err == nil && result.Status == queue.TxAborted:
		return &leader.TxAbortedError{TxRefusal: result.Refusal}
	}
	return errors.Join(aborted(queue.TxTimedOut, 0), err)
}

// decide commits the primary's part. This is the commit point of the whole transaction.
func (e *Edge) decide(ctx context.Context, id queue.TxID, primary *txPart, participants []queue.TxTarget) error {
	result, err := e.beginPart(ctx, queue.TxCommit, id, primary, participants)
	switch {
	case errors.Is(err, errNotSent):
		return errors.Join(aborted(queue.TxTimedOut, 0), err)
	case err != nil:
		return fmt.Errorf("%w: %w", leader.ErrTxUnknown, err)
	case result.Status == queue.TxCommitted:
		return nil
	case result.Status == queue.TxAborted:
		return &leader.TxAbortedError{TxRefusal: result.Refusal}
	}
	return fmt.Errorf("%w: group %d no longer remembers the transaction", leader.ErrTxUnknown, primary.target.Group)
}

// abort drops the prepared parts of a transaction that will never be committed.
func (e *Edge) abort(ctx context.Context, id queue.TxID, participants []*txPart, why queue.TxRefusal) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return // the node is stopping
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, p := range participants {
		calls.Go(func() {
			c := e.txs.command(queue.TxAbort, id, p.target)
			c.Refusal = why
			if _, err := e.step(ctx, p.target, c, nil); err != nil {
				e.logger.Debug("cannot reach a participant of an aborted transaction", "group", p.target.Group, "error", err)
			}
		})
	}
	calls.Wait()
}

// maxFinished limits the backlog of finished transactions to report to one primary group. The report lets the group drop their commit
// decisions. Transactions beyond the limit are not reported, and the group must find out on its own that they have finished.
const maxFinished = 4096

// coordinator assigns numbers to this process's transactions and keeps their statistics. The zero value is ready to use.
type coordinator struct {
	mu    sync.Mutex
	last  uint64
	open  map[Target][]uint64 // sequence numbers of the running transactions on each target, ascending
	done  map[uint64][]uint64 // finished transactions, keyed by the group that still stores their commit decisions
	stats TxStats
}

// TxStats counts the transactions that this node has coordinated or resolved since it started.
type TxStats struct {
	Commits uint64
	Aborts  [queue.TxReasons]uint64 // by reason
	Unknown uint64                  // commits that timed out with an unknown outcome
	// ResolvedCommits and ResolvedAborts count the prepared transaction parts whose coordinator stopped responding, so that a leader on
	// this node had to get the outcome from the primary group.
	ResolvedCommits, ResolvedAborts uint64
}

// TxStats returns this node's transaction counters.
func (e *Edge) TxStats() TxStats {
	e.txs.mu.Lock()
	defer e.txs.mu.Unlock()
	return e.txs.stats
}

// begin returns the number of a new transaction.
func (c *coordinator) begin(parts []*txPart) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open, c.done = make(map[Target][]uint64), make(map[uint64][]uint64)
	}
	c.last++
	for _, p := range parts {
		c.open[p.target] = append(c.open[p.target], c.last)
	}
	return c.last
}

// end records that the coordinator will send no more requests for a transaction.
func (c *coordinator) end(number uint64, parts []*txPart) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range parts {
		open := c.open[p.target]
		i, _ := slices.BinarySearch(open, number)
		c.open[p.target] = slices.Delete(open, i, i+1)
		if len(open) == 1 {
			delete(c.open, p.target)
		}
	}
}

// finished records that all participants have applied a transaction.
func (c *coordinator) finished(primary Target, number uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if done := c.done[primary.Group]; primary.Group != 0 && len(done) < maxFinished {
		c.done[primary.Group] = append(done, number)
	}
}

// command builds one transaction step for t. The step also tells t which earlier transactions are over, so that t can drop their state.
func (c *coordinator) command(step queue.TxStep, id queue.TxID, t Target) queue.Tx {
	c.mu.Lock()
	defer c.mu.Unlock()
	done := c.done[t.Group]
	delete(c.done, t.Group)
	return queue.Tx{Step: step, ID: id, Floor: c.open[t][0], Finished: done}
}

// count adds the result of one Edge.Commit call to the statistics. An abort counts even if the core then repeats the commit
// without a deleted exclusive or auto-delete queue.
func (c *coordinator) count(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch abort, ok := errors.AsType[*leader.TxAbortedError](err); {
	case ok && abort.Reason < queue.TxReasons:
		c.stats.Aborts[abort.Reason]++
	case err == nil || errors.Is(err, leader.ErrTxUnfinished):
		c.stats.Commits++
	default:
		c.stats.Unknown++
	}
}

func (c *coordinator) countResolved(committed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if committed {
		c.stats.ResolvedCommits++
	} else {
		c.stats.ResolvedAborts++
	}
}
