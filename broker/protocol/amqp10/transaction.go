package amqp10

import (
	"bytes"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire10"
)

// transactions are a session's open transactions by ID. Only the reader uses them.
type transactions map[string]*transaction

// transaction is the work that takes effect when the client commits.
type transaction struct {
	id          string
	coordinator coordinator
	work        *core.Transaction
	// missing counts the deliveries that the client has started but that have not been added to tx.work. A client need not
	// wait for their outcomes, so the commit must fail if any was refused, dropped or left incomplete.
	missing     int
	held        int  // number of missing deliveries held by backpressure
	refused     bool // a frame was refused, or came too late
	discharged  bool // the client has asked for the commit
	settlements []txSettlement
	reserved    uint64 // buffer bytes reserved for settlements
}

// txSettlement is one disposition. Its deliveries stay unacknowledged in the consumer until the transaction ends.
type txSettlement struct {
	consumer *consumer
	tags     []uint64
	answer   leader.Answer
}

// Memory use per settlement, and per delivery in a settlement.
const txSettlementBytes, txTagBytes = 64, 8

func (ts transactions) find(id []byte) (*transaction, error) {
	if tx := ts[string(id)]; tx != nil && !tx.discharged {
		return tx, nil
	}
	return nil, wire10.Errorf(wire10.TransactionUnknownID, "the session has no open transaction with this ID")
}

// check fails if a delivery state names a transaction that is not open.
func (ts transactions) check(state wire10.DeliveryState) (err error) {
	if state, ok := state.(wire10.TransactionalState); ok {
		_, err = ts.find(state.TxnID)
	}
	return err
}

// of returns the transaction that a delivery state names, or nil.
func (ts transactions) of(state wire10.DeliveryState) *transaction {
	if state, ok := state.(wire10.TransactionalState); ok {
		return ts[string(state.TxnID)]
	}
	return nil
}

// expect is called with the state of each delivery's first transfer.
func (ts transactions) expect(state wire10.DeliveryState) {
	if tx := ts.of(state); tx != nil && !tx.discharged {
		tx.missing++
	}
}

// refuse makes the commit fail, because a frame with this state cannot take effect.
func (ts transactions) refuse(state wire10.DeliveryState) {
	if tx := ts.of(state); tx != nil {
		tx.refused = true
	}
}

// sameTransaction reports whether two delivery states name the same transaction, or both name none.
func sameTransaction(a, b wire10.DeliveryState) bool {
	x, xOK := a.(wire10.TransactionalState)
	y, yOK := b.(wire10.TransactionalState)
	return xOK == yOK && bytes.Equal(x.TxnID, y.TxnID)
}

// addToTransaction adds a copy of a routed message, and reports the outcome that the delivery has if the transaction
// commits. The message is discarded if the transaction was rolled back while the link held it.
func (p *publisher) addToTransaction(d *incoming, state wire10.TransactionalState, pub *core.Publication) error {
	l := p.link
	if tx := l.s.transactions.of(d.state); tx != nil {
		if err := tx.work.Add(pub); err != nil {
			return err
		}
		tx.missing--
	}
	var outcome wire10.DeliveryState = wire10.Accepted{}
	if pub.Returned() {
		outcome = wire10.Released{}
	}
	l.finish(d.id, d.settled, wire10.TransactionalState{TxnID: state.TxnID, Outcome: outcome})
	return nil
}

// settleInTransaction defers an outcome until the transaction commits.
func (k *consumer) settleInTransaction(tags []uint64, state wire10.TransactionalState) error {
	tx, err := k.l.s.transactions.find(state.TxnID)
	if err != nil {
		return err
	}
	if k.core.Browse || k.core.Type == stats.Stream { // settling does not change a stream or a browsed queue, so it need not wait for the commit
		return k.applyOutcome(tags, state.Outcome)
	}
	size := uint64(txSettlementBytes + txTagBytes*len(tags))
	if modified, ok := k.outcomeOf(state.Outcome).(wire10.Modified); ok && len(modified.MessageAnnotations) > 0 {
		err = linkErrorf(wire10.NotImplemented, "a modified outcome cannot have annotations in a transaction")
	} else {
		err = k.l.s.c.client.Reserve(size)
	}
	if err != nil {
		tx.refused = true
		return err
	}
	tx.reserved += size
	tx.settlements = append(tx.settlements, txSettlement{k, slices.Clone(tags), k.answerFor(state.Outcome)})
	return nil
}

// prepareCommit adds the settlements to the work. If the transaction cannot commit, it rolls back and fails.
func (tx *transaction) prepareCommit() error {
	if reason := tx.obstacle(); reason != "" {
		tx.abort()
		return wire10.Errorf(wire10.TransactionRollback, "transaction aborted, nothing was committed: %s", reason)
	}
	var outcomes []core.TagOutcome
	for _, t := range tx.settlements {
		outcomes = outcomes[:0]
		for _, tag := range t.tags {
			outcomes = append(outcomes, core.TagOutcome{Tag: tag, Outcome: t.answer})
		}
		tx.work.SettleTags(t.consumer.core, outcomes, false)
	}
	return nil
}

// finishCommit ends the transaction. It returns a *wire10.Error only if nothing was committed. That error type rejects the discharge, which
// tells the client that it can safely repeat the transaction.
func (tx *transaction) finishCommit(commit *core.BackgroundCommit) error {
	err := commit.Finish(func() {
		for _, t := range tx.settlements {
			for _, tag := range t.tags {
				t.consumer.core.Settle(tag, t.answer)
			}
		}
	})
	switch {
	case err == nil:
		tx.forget()
		return nil
	case core.Classify(err).TxAborted:
		tx.abort()
		return wire10.Errorf(wire10.TransactionRollback, "%s", core.Classify(err).Text)
	}
	tx.abort() // safe even if the commit succeeded: queues ignore the requeue of a removed message
	return asRefusal(linkErrorf(wire10.InternalError, "%s", classify(err).reason.Description))
}

// obstacle says why the transaction cannot commit, or returns "".
func (tx *transaction) obstacle() string {
	switch {
	case tx.missing > 0:
		return "a message in it was refused, aborted or not completely received"
	case tx.refused:
		return "a frame in it was refused, or settles a message that was already requeued"
	}
	for _, t := range tx.settlements {
		if k := t.consumer; k.l.detached || slices.ContainsFunc(t.tags, func(tag uint64) bool { return !k.core.IsUnacked(tag) }) {
			return "a message that it settles was requeued, because its link was detached"
		}
	}
	return ""
}

// abort is a server-initiated rollback, so its requeues do not count as failed deliveries. A consumer that uses message
// groups is detached, so that its later messages are requeued too.
func (tx *transaction) abort() {
	for _, t := range tx.settlements {
		switch k := t.consumer; {
		case k.l.detached:
		case k.core.HasGroups():
			k.l.failLater(asRefusal(linkErrorf(wire10.TransactionRollback,
				"a transaction failed, and the link's messages were requeued to keep their groups in order; attach again")))
		default:
			for _, tag := range t.tags {
				k.core.Settle(tag, leader.Interrupt)
			}
		}
	}
	tx.settlements = nil
	tx.rollback()
}

// rollback ends the transaction without effect. It requeues the deliveries settled in it, because the client no longer tracks them.
func (tx *transaction) rollback() {
	tx.work.Rollback()
	for _, t := range tx.settlements {
		if k := t.consumer; !k.l.detached {
			if err := k.applyOutcome(t.tags, wire10.Modified{DeliveryFailed: k.answerFor(nil) == leader.Fail}); err != nil {
				k.l.failLater(err)
			}
		}
	}
	tx.coordinator.l.s.c.client.Flush()
	tx.forget()
}

func (tx *transaction) forget() {
	s := tx.coordinator.l.s
	s.c.client.Unreserve(tx.reserved)
	delete(s.transactions, tx.id)
}
