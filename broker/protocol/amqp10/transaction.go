package amqp10

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xslices"
)

// transaction holds the operations to apply when the client commits.
type transaction struct {
	id          string
	coordinator coordinator
	joiners     []*session // the other sessions that have published or settled in the transaction
	work        *core.Transaction
	// missing counts the publishes that the client has started in this transaction but that have not been added to it. If one is refused,
	// dropped or left incomplete, the commit must fail, because a client that does not wait for outcomes would not notice the loss.
	missing     int
	held        int  // number of this transaction's publishes that are buffered under backpressure; included in tx.missing
	refused     bool // the commit must fail, because a frame was refused or settled a message that was already requeued
	abandoned   bool // the commit must fail, because a session that had joined the transaction has ended; see transactions.leave
	discharged  bool // the client has asked for the commit
	settlements []txSettlement
	reserved    uint64 // buffer bytes reserved for settlements
}

// txSettlement is a disposition within a transaction. Its deliveries stay unacknowledged until the transaction ends.
type txSettlement struct {
	consumer *consumer
	tags     []uint64
	answer   leader.Outcome
}

// Memory use per settlement, and per delivery in a settlement.
const txSettlementBytes, txTagBytes = 64, 8

// addToTransaction copies a routed message into its transaction and reports the provisional outcome to the client. If the transaction was
// rolled back while backpressure held the message, the message is discarded.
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
	if k.core.Browse || k.core.Type == stats.Stream { // settle without waiting for the commit, since this changes neither a stream nor a browsed queue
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
	k.l.s.transactions.join(tx)
	tx.reserved += size
	tx.settlements = append(tx.settlements, txSettlement{k, slices.Clone(tags), k.answerFor(state.Outcome)})
	return nil
}

// prepareCommit adds the settlements to tx.work. If the transaction cannot commit, prepareCommit rolls it back and returns an error.
func (tx *transaction) prepareCommit() error {
	if reason := tx.obstacle(); reason != "" {
		tx.abort()
		return errcode.TransactionAborted.Wrap(wire10.Errorf(wire10.TransactionRollback, "transaction aborted, nothing was committed: %s", reason))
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

// startCommit starts a prepared commit. It calls notify on another goroutine when the result is known.
func (tx *transaction) startCommit(ctx context.Context, notify func()) *core.BackgroundCommit {
	others := xslices.Map(tx.joiners, func(s *session) *core.Session { return s.core })
	return tx.work.StartSharedCommit(ctx, others, notify)
}

// finishCommit ends the transaction. It returns a *wire10.Error only if nothing was committed. The discharge is then rejected, so the
// client knows that it can safely retry the transaction.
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
		tx.coordinator.l.s.c.client.CountRefusedPublish(err, 1)
		tx.abort()
		return errcode.With(wire10.Errorf(wire10.TransactionRollback, "%s", core.Classify(err).Text), errcode.Of(err))
	}
	tx.abort() // safe even if the commit succeeded: queues ignore the requeue of a removed message
	return asRefusal(linkErrorf(wire10.InternalError, "%s", classify(err).reason.Description))
}

// obstacle returns the reason that prevents the commit, or "" if there is none.
func (tx *transaction) obstacle() string {
	switch {
	case tx.missing > 0:
		return "a message in it was refused, aborted or not completely received"
	case tx.refused:
		return "a frame in it was refused, or settles a message that was already requeued"
	case tx.abandoned:
		return "a session that took part in it has failed, or has ended and requeued a message that it settles"
	}
	for _, t := range tx.settlements {
		if k := t.consumer; k.l.detached || slices.ContainsFunc(t.tags, func(tag uint64) bool { return !k.core.IsUnacked(tag) }) {
			return "a message that it settles was requeued, because its link was detached"
		}
	}
	return ""
}

// abort performs a server-initiated rollback. It requeues the deliveries settled in the transaction, without counting them as failed. A
// consumer that uses message groups is detached, so that all its messages are requeued. If it kept its later messages, it would process
// them before the requeued ones.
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

// rollback discards the transaction's operations. Deliveries settled in the transaction are requeued, because the client no longer tracks
// them.
func (tx *transaction) rollback() {
	tx.work.Rollback()
	for _, t := range tx.settlements {
		if k := t.consumer; !k.l.detached {
			if err := k.applyOutcome(t.tags, wire10.Modified{DeliveryFailed: k.answerFor(nil) == leader.Fail}); err != nil {
				k.l.failLater(err)
			}
		}
	}
	tx.owner().c.client.Flush()
	tx.forget()
}
