package leader

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// The times in this file affect only how soon a transaction ends. Its outcome is always decided in the primary's log.
const (
	// KeepPreparedInterval is how often a coordinator calls KeepPrepared while a part is prepared.
	KeepPreparedInterval = 500 * time.Millisecond
	// resolveAfter is how long a participant waits for a silent coordinator before it asks the primary.
	resolveAfter = 2 * time.Second
	// finishAfter is how long the primary keeps a decision before it finishes the participants itself.
	finishAfter = 5 * time.Second
	// recordRetention is how long the results of a coordinator's last transactions are kept, at least.
	recordRetention = 2 * time.Minute
	// txCheckInterval is how often these times are checked while a transaction is unfinished.
	txCheckInterval = 250 * time.Millisecond
)

// TxPeers reaches the logs that hold the other parts of a transaction. Its methods retry until ctx ends.
type TxPeers interface {
	// Resolve aborts a transaction in the primary's log unless it is committed there, and reports which it is.
	Resolve(ctx context.Context, primary queue.TxTarget, id queue.TxID) (committed bool, err error)
	// Finish returns when a participant has applied its part of a committed transaction, or no longer has it.
	Finish(ctx context.Context, participant queue.TxTarget, id queue.TxID) error
}

// txRecovery ends the transactions of coordinators that have failed, and removes what they left in the log.
type txRecovery struct {
	ctx     context.Context // of Engine.Run
	calls   *sync.WaitGroup
	timer   timerEvent
	running map[queue.TxID]struct{}  // the transactions that a call is working on
	decided map[queue.TxID]time.Time // when each decision was first seen
	swept   time.Time
	seen    map[queue.Session]queue.Range // the remembered results at that time
}

// resumeTransactions takes over the transactions in the log. It runs before the engine handles any request.
func (e *Engine) resumeTransactions(ctx context.Context, calls *sync.WaitGroup) {
	e.txs = transactions{
		parts: make(map[queue.TxID]*txPart), queued: make(map[queue.TxID][]func()),
		recovery: txRecovery{ctx: ctx, calls: calls, running: make(map[queue.TxID]struct{}), swept: time.Now()},
	}
	e.txs.recovery.timer.do = e.checkTransactions
	var prepared []*queue.PreparedPart
	e.cfg.Log.Locked(func(s *queue.State) { prepared = slices.Collect(s.PreparedParts()) })
	for _, p := range prepared {
		e.pinPrepared(p)
	}
	e.checkTransactions()
}

// watchTransactions schedules checkTransactions.
func (e *Engine) watchTransactions() {
	e.clock.by(&e.txs.recovery.timer, time.Now().Add(txCheckInterval))
}

// checkTransactions starts the recovery of overdue transactions. A log without transactions is not checked again.
func (e *Engine) checkTransactions() {
	r, now := &e.txs.recovery, time.Now()
	var (
		prepared  []*queue.PreparedPart
		decisions map[queue.TxID][]queue.TxTarget
		records   map[queue.Session]queue.Range
	)
	e.cfg.Log.Locked(func(s *queue.State) {
		prepared, decisions, records = slices.Collect(s.PreparedParts()), maps.Collect(s.TxDecisions()), maps.Collect(s.TxRecords())
	})
	for _, p := range prepared {
		if part := e.txs.parts[p.ID]; part != nil && now.Sub(part.heard) >= resolveAfter {
			e.recoverTx(p.ID, func(ctx context.Context) (queue.Tx, error) { return e.resolve(ctx, p) })
		}
	}
	decided := make(map[queue.TxID]time.Time, len(decisions))
	for id, participants := range decisions {
		since, known := r.decided[id]
		if !known {
			since = now
		}
		decided[id] = since
		if now.Sub(since) >= finishAfter {
			e.recoverTx(id, func(ctx context.Context) (queue.Tx, error) { return e.finish(ctx, id, participants) })
		}
	}
	r.decided = decided
	if now.Sub(r.swept) >= recordRetention {
		e.forgetOldResults(records)
	}
	if len(prepared)+len(decisions) > 0 {
		e.watchTransactions()
	} else if len(records) > 0 {
		e.clock.by(&r.timer, r.swept.Add(recordRetention))
	}
}

// recoverTx calls other logs on a new goroutine, and applies the resulting step to this one. If that fails, a later
// check starts it again.
func (e *Engine) recoverTx(id queue.TxID, call func(context.Context) (queue.Tx, error)) {
	r := &e.txs.recovery
	if _, running := r.running[id]; running || e.cfg.TxPeers == nil {
		return
	}
	r.running[id] = struct{}{}
	r.calls.Go(func() {
		step, err := call(r.ctx)
		if err == nil {
			_, err = e.Transact(r.ctx, TxRequest{Command: step})
		}
		if err != nil && r.ctx.Err() == nil {
			e.logger.Warn("transaction recovery failed; will retry", "transaction", id.Number, "error", err)
		}
		e.inbox.post(func() { delete(r.running, id) })
	})
}

// resolve returns the step that ends a prepared part, according to its primary.
func (e *Engine) resolve(ctx context.Context, p *queue.PreparedPart) (queue.Tx, error) {
	committed, err := e.cfg.TxPeers.Resolve(ctx, p.Primary, p.ID)
	if committed {
		return queue.Tx{Step: queue.TxFinish, ID: p.ID}, err
	}
	return queue.Tx{Step: queue.TxAbort, ID: p.ID, Refusal: queue.TxRefusal{Reason: queue.TxTimedOut}}, err
}

// finish makes all participants apply a decision, and returns the step that drops it.
func (e *Engine) finish(ctx context.Context, id queue.TxID, participants []queue.TxTarget) (_ queue.Tx, err error) {
	for _, participant := range participants {
		err = errors.Join(err, e.cfg.TxPeers.Finish(ctx, participant, id))
	}
	return queue.Tx{Step: queue.TxForget, ID: id, Finished: []uint64{id.Number}}, err
}

// forgetOldResults drops the results that were already there at its previous call. A running coordinator does that
// itself with each step, except for its last transactions.
func (e *Engine) forgetOldResults(records map[queue.Session]queue.Range) {
	r := &e.txs.recovery
	for coordinator, old := range r.seen {
		if now, ok := records[coordinator]; ok && now.First <= old.Last {
			id := queue.TxID{Coordinator: coordinator, Number: old.Last}
			e.control.submit(queue.Tx{Step: queue.TxForget, ID: id, Floor: old.Last + 1}, nil)
		}
	}
	r.seen, r.swept = records, time.Now()
}
