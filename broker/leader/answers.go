package leader

import (
	"github.com/warrenmq/warren/broker/internal/seqmap"
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/queue"
)

// Outcome says how a consumer settled a delivery: by acknowledging, rejecting or requeuing it.
type Outcome uint8

const (
	Ack     Outcome = iota + 1 // basic.ack
	Reject                     // basic.reject or basic.nack without requeue
	Requeue                    // basic.nack with requeue, or basic.recover
	Fail                       // basic.reject with requeue; counts toward the delivery limit
	Unseen                     // the message never reached a client, so it is ready again and no requeue is counted
)

// These outcomes were added in cluster level 4. An older leader applies the closest outcome that it knows (see Outcome.Basic).
const (
	// Skip removes a message like Ack, but counts it as skipped, because no client has received it.
	Skip Outcome = Unseen + 1 + iota
	// Interrupt requeues a message when the application is not at fault. The message is flagged as redelivered, but the requeue never
	// counts toward the delivery limit.
	Interrupt
)

// Basic returns the closest outcome that every release supports.
func (a Outcome) Basic() Outcome {
	switch a {
	case Skip:
		return Ack
	case Interrupt:
		return Requeue
	}
	return a
}

var fates = map[Outcome]control.Fate{
	Ack: control.Acked, Reject: control.Rejected, Requeue: control.Requeued, Fail: control.Failed,
	Unseen: control.Unseen, Skip: control.Skipped, Interrupt: control.Interrupted,
}

// txAnswers maps the transaction outcomes stored in the log to Outcome values.
var txAnswers = [...]Outcome{queue.TxAck: Ack, queue.TxReject: Reject, queue.TxRequeue: Requeue, queue.TxFail: Fail}

// TxOutcome converts the Outcome to a transaction's settlement outcome. Unseen is treated as Requeue.
func (a Outcome) TxOutcome() queue.TxOutcome {
	for outcome, answer := range txAnswers {
		if answer == a {
			return queue.TxOutcome(outcome)
		}
	}
	return queue.TxRequeue
}

// RequeueCounts maps the sequence numbers of unacknowledged messages to their requeue counts. An edge keeps one for each subscription.
type RequeueCounts = seqmap.Map[uint32]
