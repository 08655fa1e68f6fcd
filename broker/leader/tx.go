package leader

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// TxRequest is one step of a transaction for one log.
type TxRequest struct {
	Command queue.Tx
	// Messages are those of a TxCommit or a TxPrepare, from queue.Builder.SealCarried. Nil if there are none.
	Messages []byte
	// From is the edge that holds the deliveries in Command.Settlements.
	From EdgeID
}

// boundedLog is a Log in memory, which may have to delay new messages.
type boundedLog interface {
	// HasRoom reports whether a transaction may add a batch of this size now.
	HasRoom(bytes int) bool
}

// pausingLog is a Log in which a backup can delay the decisions of transactions.
type pausingLog interface {
	// AwaitDecisionPause returns when transactions with several parts may be committed.
	AwaitDecisionPause(ctx context.Context) error
}

var errNoRoom = fmt.Errorf("%w: the memory for transient queues is full", ErrUnavailable)

// transactions is an engine's state of the transactions in its log.
type transactions struct {
	// parts are the parts that are prepared, or whose TxCommit or TxPrepare is in flight.
	parts map[queue.TxID]*txPart
	// queued has a key for each transaction with a step in flight. Its value lists the steps that follow.
	queued map[queue.TxID][]func()

	recovery txRecovery
}

// txPart is a part of a transaction whose deliveries are pinned.
type txPart struct {
	settlements []queue.TxSettlement
	queues      []*queueRuntime // of each settlement; nil if the queue is deleted
	heard       time.Time       // when the coordinator last showed that it is running
}

// Transact applies a step of a transaction, and returns the transaction's state in this log. After an error, the
// step may or may not be applied, and it can be repeated.
func (e *Engine) Transact(ctx context.Context, r TxRequest) (queue.TxResult, error) {
	if log, ok := e.cfg.Log.(pausingLog); ok && r.Command.Step == queue.TxCommit && len(r.Command.Peers) > 0 {
		if err := log.AwaitDecisionPause(ctx); err != nil {
			return queue.TxResult{}, err
		}
	}
	reply := e.call(ctx, func(done func(reply)) {
		if len(r.Command.Settlements) > 0 { // which edge holds a message is known only after the takeover
			e.takenOver(func() { e.transact(r, done) })
			return
		}
		e.transact(r, done)
	})
	return reply.answer.Tx, reply.err
}

// KeepPrepared tells the engine that the coordinator of a prepared part is still working on the transaction.
func (e *Engine) KeepPrepared(id queue.TxID) {
	e.inbox.post(func() {
		if p := e.txs.parts[id]; p != nil {
			p.heard = time.Now()
		}
	})
}

// PreparedParts returns the number of prepared parts in the engine's log.
func (e *Engine) PreparedParts() (n int) {
	e.cfg.Log.Locked(func(s *queue.State) { n = s.PreparedCount() })
	return n
}

// transact proposes a step, after the transaction's earlier steps. Every result comes from the log, even a refusal
// that the engine decides: it may be a deposed leader, and its successor may have committed the transaction.
func (e *Engine) transact(r TxRequest, done func(reply)) {
	t, id := &e.txs, r.Command.ID
	if steps, busy := t.queued[id]; busy {
		t.queued[id] = append(steps, func() { e.transact(r, done) })
		return
	}
	batch, err := e.txBatch(r)
	if err != nil {
		done(reply{err: err})
		return
	}
	t.queued[id] = nil
	e.cfg.Log.Propose(batch, func(answers []queue.Answer, err error) {
		e.inbox.post(func() {
			if err != nil {
				e.fail(err) // the next engine finds the outcome in the log
				return
			}
			e.stepApplied(id, answers[0].Tx.Status)
			done(reply{answer: answers[0]})
			steps := t.queued[id]
			delete(t.queued, id)
			for _, step := range steps {
				step()
			}
		})
	})
}

// txBatch returns the log entry for a step. For a new part, it pins the part's deliveries.
func (e *Engine) txBatch(r TxRequest) ([]byte, error) {
	c := r.Command
	switch {
	case c.Step == queue.TxFinish:
		messages, err := e.preparedMessages(c.ID)
		return queue.EncodeMixed(messages, c), err
	case c.Step != queue.TxCommit && c.Step != queue.TxPrepare:
		return queue.EncodeCommands(c), nil
	case e.txs.parts[c.ID] != nil: // a repeated TxPrepare only reads the state
		c.Step, c.Settlements = queue.TxForget, nil
		return queue.EncodeCommands(c), nil
	}
	if log, ok := e.cfg.Log.(boundedLog); ok && len(r.Messages) > 0 && !log.HasRoom(len(r.Messages)) {
		return nil, errNoRoom
	}
	c.Refusal = e.checkHeld(r)
	if c.Refusal.Reason != 0 {
		c.Step, c.Peers, c.Settlements = queue.TxAbort, nil, nil
		return queue.EncodeCommands(c), nil
	}
	c.Settlements = slices.Clone(c.Settlements) // pin completes them
	e.pin(c.ID, c.Settlements)
	return queue.EncodeMixed(r.Messages, c), nil
}

// preparedMessages copies the messages of a prepared part into a new batch. A queue's messages must be in the order
// of the log, and other messages may have been appended since the part was prepared.
func (e *Engine) preparedMessages(id queue.TxID) ([]byte, error) {
	var p *queue.PreparedPart
	e.cfg.Log.Locked(func(s *queue.State) { p = s.PreparedPart(id) })
	if p == nil || len(p.Sections) == 0 {
		return nil, nil
	}
	var b queue.Builder
	for _, s := range p.Sections {
		for i := range s.Count {
			encoded, err := e.cfg.Log.Encoded(queue.Ref{Index: p.Index, Ordinal: s.First + i})
			if err == nil {
				err = b.AddEncoded(s.Queues, encoded)
			}
			if err != nil {
				e.logger.Error("cannot read a message from the log", "entry", p.Index, "error", err)
				e.fail(err)
				return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
			}
		}
	}
	return b.SealCarried(), nil
}

// stepApplied settles or releases the pinned deliveries of a part that has ended.
func (e *Engine) stepApplied(id queue.TxID, status queue.TxStatus) {
	e.watchTransactions()
	p := e.txs.parts[id]
	switch {
	case p == nil:
	case status == queue.TxPrepared:
		p.heard = time.Now()
	default:
		delete(e.txs.parts, id)
		e.unpin(p, status == queue.TxCommitted)
	}
}
