package amqp10

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
)

// A transaction belongs to the session of its coordinator link, which commits it. Every session of the connection can publish and settle
// in it, and a session that does so joins it. All sessions share the reader goroutine, so transactions need no lock.

// transactions holds the open transactions that a session has declared or joined. Only the reader goroutine uses it.
type transactions struct {
	s        *session
	declared map[string]*transaction // by ID
	joined   []*transaction          // declared by other sessions
}

// newTransactionID returns a random ID that starts with the channel number of the declaring session.
func newTransactionID(channel uint16) string {
	return string(binary.BigEndian.AppendUint16(nil, channel)) + core.RandomName()
}

// byID returns the connection's transaction with the given ID, or nil.
func (ts *transactions) byID(id []byte) *transaction {
	if len(id) < 2 {
		return nil
	}
	owner := ts.s.c.sessions[binary.BigEndian.Uint16(id)]
	if owner == nil {
		return nil
	}
	return owner.transactions.declared[string(id)]
}

func (ts *transactions) find(id []byte) (*transaction, error) {
	if tx := ts.byID(id); tx != nil && !tx.discharged {
		return tx, nil
	}
	return nil, wire10.Errorf(wire10.TransactionUnknownID, "the connection has no open transaction with this ID")
}

// check fails if a delivery state names a transaction that is not open.
func (ts *transactions) check(state wire10.DeliveryState) (err error) {
	if state, ok := state.(wire10.TransactionalState); ok {
		_, err = ts.find(state.TxnID)
	}
	return err
}

// of returns the transaction referenced by state, or nil.
func (ts *transactions) of(state wire10.DeliveryState) *transaction {
	if state, ok := state.(wire10.TransactionalState); ok {
		return ts.byID(state.TxnID)
	}
	return nil
}

// expect counts a publish as missing from its transaction until the whole message is added. It is called on the first transfer frame.
func (ts *transactions) expect(state wire10.DeliveryState) {
	if tx := ts.of(state); tx != nil && !tx.discharged {
		tx.missing++
		ts.join(tx)
	}
}

// refuse records that a frame with the given state was refused. The frame's transaction will fail to commit.
func (ts *transactions) refuse(state wire10.DeliveryState) {
	if tx := ts.of(state); tx != nil {
		tx.refused = true
	}
}

// refuseFrame records that the session has discarded a frame. The frame's transaction may belong to a session that is still running.
func (ts *transactions) refuseFrame(p wire10.Performative) {
	switch p := p.(type) {
	case *wire10.Transfer:
		ts.refuse(p.State)
	case *wire10.Disposition:
		ts.refuse(p.State)
	}
}

// join records that the session takes part in tx.
func (ts *transactions) join(tx *transaction) {
	if tx.owner() != ts.s && !slices.Contains(tx.joiners, ts.s) {
		tx.joiners, ts.joined = append(tx.joiners, ts.s), append(ts.joined, tx)
	}
}

// leave removes a stopped session from the transactions that it has joined, so that they do not keep the session in memory. Its messages
// stay in them. They cannot commit if the session has failed, or if it has settled deliveries in them, because those were requeued.
func (ts *transactions) leave(failed bool) {
	for _, tx := range ts.joined {
		before := len(tx.settlements)
		tx.settlements = slices.DeleteFunc(tx.settlements, func(t txSettlement) bool { return t.consumer.l.s == ts.s })
		tx.abandoned = tx.abandoned || failed || len(tx.settlements) < before
		tx.joiners = slices.DeleteFunc(tx.joiners, func(s *session) bool { return s == ts.s })
	}
	ts.joined = nil
}

// owner returns the session that declared the transaction.
func (tx *transaction) owner() *session { return tx.coordinator.l.s }

// forget removes a finished transaction from its sessions.
func (tx *transaction) forget() {
	tx.owner().c.client.Unreserve(tx.reserved)
	delete(tx.owner().transactions.declared, tx.id)
	for _, s := range tx.joiners {
		s.transactions.joined = slices.DeleteFunc(s.transactions.joined, func(other *transaction) bool { return other == tx })
	}
}

// sameTransaction reports whether two delivery states refer to the same transaction. It also returns true if neither is transactional.
func sameTransaction(a, b wire10.DeliveryState) bool {
	x, xOK := a.(wire10.TransactionalState)
	y, yOK := b.(wire10.TransactionalState)
	return xOK == yOK && bytes.Equal(x.TxnID, y.TxnID)
}
