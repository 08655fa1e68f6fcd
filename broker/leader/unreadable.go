package leader

import (
	"errors"
	"time"
)

// ErrAwaitsRepair is wrapped by an error of Log.Message if the message is corrupt and the log is trying to repair it.
// Other messages remain readable.
var ErrAwaitsRepair = errors.New("the message is waiting for a repair")

// repairRetry is the pause before such a message is read again.
const repairRetry = time.Second

// deliveryUnreadable handles a failed read of the next message for a consumer. The message is never skipped, because
// another replica may have it. Only its own queue waits for a repair. Any other error stops the engine.
func (e *Engine) deliveryUnreadable(q *queueRuntime, seq uint64, err error) {
	if errors.Is(err, ErrAwaitsRepair) {
		e.later(q, repairRetry)
		return
	}
	e.logger.Error("cannot read a message from the log", "queue", q.id, "seq", seq, "error", err)
	e.fail(err)
}
