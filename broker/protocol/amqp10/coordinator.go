package amqp10

import (
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xmaps"
)

// maxTransactions limits the open transactions that a session has declared.
const maxTransactions = 64

var coordinatorCapabilities = []wire10.Symbol{wire10.LocalTransactions, "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn"}

// coordinator is a link on which the client declares and discharges transactions.
type coordinator struct {
	endpointDefaults
	l *link
}

func openCoordinator(_ context.Context, l *link) (receiver, error) {
	if l.attach.Coordinator == nil {
		return nil, nil
	}
	// Offer the server's capabilities regardless of what the client requested. The client must check that they are sufficient.
	l.reply.Coordinator = &wire10.Coordinator{Capabilities: coordinatorCapabilities}
	return coordinator{l: l}, nil
}

// close rolls back the link's open transactions.
func (co coordinator) close(_ context.Context, why ending) {
	co.l.s.dropRequests(co)
	for _, tx := range co.l.s.transactions.declared {
		switch {
		case tx.coordinator != co:
		case why.byBroker():
			tx.abort()
		default:
			tx.rollback()
		}
	}
}

func (co coordinator) receive(ctx context.Context, d *incoming) error {
	if d.settled {
		return linkErrorf(wire10.IllegalState, "a message to the transaction coordinator must not be settled")
	}
	sections, err := wire10.ScanMessage(d.payload)
	if err != nil {
		return err
	}
	if sections.BodyKind != wire10.BodyValue {
		return linkErrorf(wire10.DecodeError, "a message to the transaction coordinator needs an amqp-value with declare or discharge")
	}
	request, err := wire10.DecodeControl(wire10.SectionValue(sections.Body))
	if err != nil {
		return err
	}
	r := coordinatorRequest{coordinator: co, deliveryID: d.id}
	switch request := request.(type) {
	case *wire10.Declare:
		if request.GlobalID != nil {
			r.respond(ctx, nil, wire10.Errorf(wire10.NotImplemented, "distributed transactions are not supported"))
			return nil
		}
	case *wire10.Discharge:
		if r.commit, err = co.discharge(request); r.commit == nil {
			r.respond(ctx, wire10.Accepted{}, err)
			return nil
		}
	}
	co.l.s.enqueueRequest(ctx, r)
	return nil
}

// coordinatorRequest is a request to start (declare) or end (discharge) a transaction.
type coordinatorRequest struct {
	coordinator
	deliveryID uint32
	commit     *transaction // transaction to commit; nil for other requests
}

// respond sends the outcome or reports err. A *wire10.Error means that the request had no effect, except possibly a rollback, and is sent
// as the "rejected" outcome if the client supports that outcome. In all other cases, an error detaches the link.
//
// A commit with an unknown result must not be rejected, because Qpid JMS reports every rejection as a rollback.
func (r coordinatorRequest) respond(ctx context.Context, outcome wire10.DeliveryState, err error) {
	if refusal, ok := errors.AsType[*wire10.Error](err); ok && r.mayReject() {
		outcome = wire10.Rejected{Error: r.l.s.c.fit(refusal)}
	} else if err != nil {
		r.l.fail(context.WithoutCancel(ctx), asRefusal(err)) // ignore ctx's deadline, which may belong to the detach of another link
		return
	}
	r.l.finish(r.deliveryID, false, outcome)
}

// mayReject reports whether the client supports the "rejected" outcome. If it does not, errors are reported by detaching the link.
func (co coordinator) mayReject() bool {
	source := co.l.attach.Source
	return source == nil || len(source.Outcomes) == 0 || slices.Contains(source.Outcomes, wire10.OutcomeRejected)
}

func (co coordinator) declare() (wire10.DeliveryState, error) {
	s := co.l.s
	ts := &s.transactions
	if len(ts.declared) >= maxTransactions {
		return nil, wire10.Errorf(wire10.ResourceLimitExceeded, "the session has %d open transactions, which is the limit", maxTransactions)
	}
	tx := &transaction{id: newTransactionID(s.channel), coordinator: co, work: s.core.Begin()}
	xmaps.Put(&ts.declared, tx.id, tx)
	return wire10.Declared{TxnID: []byte(tx.id)}, nil
}

// discharge handles a discharge request. It performs a rollback itself. For a commit, it returns the transaction to the caller.
func (co coordinator) discharge(request *wire10.Discharge) (*transaction, error) {
	tx, err := co.l.s.transactions.find(request.TxnID)
	switch {
	case err != nil:
		return nil, err
	case tx.coordinator != co:
		return nil, wire10.Errorf(wire10.TransactionUnknownID, "the transaction was declared on another link")
	case request.Fail:
		tx.rollback()
		return nil, nil
	}
	tx.discharged = true
	return tx, nil
}
