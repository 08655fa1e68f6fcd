package stomp

import (
	"bytes"
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/internal/xmaps"
)

// The approximate memory used by a transaction and by each of its entries. It counts against the connection's buffer limit.
const (
	transactionBytes = 512
	entryBytes       = 64
)

// transaction buffers the SEND, ACK and NACK frames of one STOMP transaction until COMMIT.
type transaction struct {
	c                *conn
	sends            *core.Transaction
	receipts         [][]byte // receipts for the SEND frames
	acknowledgements []acknowledgement
	reserved         uint64 // buffer bytes reserved for everything except the transaction's messages
}

// transactionOf returns the transaction named in f, or nil if f is not transactional.
func (c *conn) transactionOf(f *frame.Frame) (*transaction, error) {
	name, ok := f.Header("transaction")
	if !ok {
		return nil, nil
	}
	if tx := c.transactions[string(name)]; tx != nil {
		return tx, nil
	}
	return nil, rejectf("Bad transaction", "Invalid transaction identifier: %.1024q\n", name)
}

func missingTransaction(f *frame.Frame) error {
	return rejectf("Missing transaction", "%q must include a 'transaction' header\n", f.Command)
}

func (c *conn) begin(f *frame.Frame) error {
	name, ok := f.Header("transaction")
	switch {
	case !ok:
		return missingTransaction(f)
	case c.transactions[string(name)] != nil:
		return errorf("Bad transaction", "Transaction %.1024q has already begun.\n", name)
	}
	tx := &transaction{c: c, sends: c.session.Begin()}
	if err := tx.reserve(transactionBytes + len(name)); err != nil {
		return err
	}
	xmaps.Put(&c.transactions, string(name), tx)
	return nil
}

// endTransaction handles COMMIT and ABORT.
func (c *conn) endTransaction(ctx context.Context, f *frame.Frame) error {
	tx, err := c.transactionOf(f)
	if err != nil {
		return err
	}
	if tx == nil {
		return missingTransaction(f)
	}
	name, _ := f.Header("transaction")
	delete(c.transactions, string(name))
	c.uncommitted.Add(-int64(tx.sends.Len()))
	c.uncommittedAcks.Add(-int64(len(tx.acknowledgements)))
	defer c.client.Unreserve(tx.reserved)
	if string(f.Command) == "ABORT" {
		tx.sends.Rollback()
		return nil
	}
	return tx.commit(ctx)
}

func (tx *transaction) reserve(bytes int) error {
	err := tx.c.client.Reserve(uint64(bytes))
	if err == nil {
		tx.reserved += uint64(bytes)
	}
	return err
}

func (tx *transaction) addSend(p *core.Publication, receiptID []byte, hasReceipt bool) error {
	if hasReceipt {
		if err := tx.reserve(entryBytes + len(receiptID)); err != nil {
			return err
		}
		tx.receipts = append(tx.receipts, bytes.Clone(receiptID))
	}
	tx.c.uncommitted.Add(1)
	return tx.sends.Add(p)
}

func (tx *transaction) addAcknowledgement(a acknowledgement) error {
	tx.acknowledgements = append(tx.acknowledgements, a)
	tx.c.uncommittedAcks.Add(1)
	return tx.reserve(entryBytes)
}

// commit commits the transaction's messages and acknowledgements, and then sends the receipts of its SEND frames.
func (tx *transaction) commit(ctx context.Context) error {
	c := tx.c
	outcomes := make(map[*subscription][]core.TagOutcome)
	for _, a := range tx.acknowledgements {
		if !a.outstanding() { // the message was settled outside the transaction
			return unknownTag(a.tag)
		}
		outcomes[a.s] = append(outcomes[a.s], core.TagOutcome{Tag: a.tag, Outcome: a.outcome})
	}
	for s, list := range outcomes {
		tx.sends.SettleTags(s.consumer, list, s.cumulative)
	}
	err := tx.sends.Commit(ctx, core.CommitHooks{Settle: func() {
		for _, a := range tx.acknowledgements {
			a.apply()
		}
	}})
	if err != nil {
		return err
	}
	for _, id := range tx.receipts {
		c.receipts.add(id, true)
	}
	return nil
}
