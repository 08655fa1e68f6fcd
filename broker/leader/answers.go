package leader

import (
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/queue"
)

// Answer is the outcome of a delivery.
type Answer uint8

const (
	Ack     Answer = iota + 1 // basic.ack
	Reject                    // basic.reject or basic.nack without requeue
	Requeue                   // basic.nack with requeue, or basic.recover
	Fail                      // basic.reject with requeue; counts toward the delivery limit
	Unseen                    // the message never reached a client, so it is ready again and no requeue is counted
)

// These outcomes are variants of the ones above. A leader that predates level 4 applies Answer.Basic instead.
const (
	// Skip removes a message like Ack, but counts it as skipped, because no client has received it.
	Skip Answer = Unseen + 1 + iota
	// Interrupt requeues a message whose delivery ended through no fault of the application. The message is flagged
	// as redelivered, and the requeue does not count toward the delivery limit under any rule.
	Interrupt
)

// Basic returns the closest outcome that every release supports.
func (a Answer) Basic() Answer {
	switch a {
	case Skip:
		return Ack
	case Interrupt:
		return Requeue
	}
	return a
}

var fates = map[Answer]control.Fate{
	Ack: control.Acked, Reject: control.Rejected, Requeue: control.Requeued, Fail: control.Failed,
	Unseen: control.Unseen, Skip: control.Skipped, Interrupt: control.Interrupted,
}

// txAnswers maps the transaction outcomes stored in the log to Answer values.
var txAnswers = [...]Answer{queue.TxAck: Ack, queue.TxReject: Reject, queue.TxRequeue: Requeue, queue.TxFail: Fail}

// TxOutcome returns a as the outcome of a transaction's settlement. Unseen counts as Requeue.
func (a Answer) TxOutcome() queue.TxOutcome {
	for outcome, answer := range txAnswers {
		if answer == a {
			return queue.TxOutcome(outcome)
		}
	}
	return queue.TxRequeue
}
