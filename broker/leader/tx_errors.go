package leader

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/queue"
)

var (
	// ErrTxUnknown means that a transaction is committed entirely or not at all, but it is not known which.
	ErrTxUnknown = errors.New("transaction outcome unknown")
	// ErrTxUnfinished means that a transaction is committed, but some queues have not applied it yet. They will.
	ErrTxUnfinished = errors.New("transaction committed, but not yet visible in every queue")
)

// TxAbortedError means that nothing of a transaction was committed, and that nothing will be.
type TxAbortedError struct{ queue.TxRefusal }

func (e *TxAbortedError) Error() string {
	return fmt.Sprintf("transaction aborted: %v (queue %d)", e.Reason, e.Queue)
}

// MaxTxBytes limits the encoded size of a transaction's part, so that it fits into a log entry.
const MaxTxBytes = 1000 << 20
