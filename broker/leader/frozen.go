package leader

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/queue"
)

// A frozen engine (Config.Frozen) has no consumers, and never makes a pass over a queue. It therefore delivers nothing, enforces no TTL,
// limit or expiry, and releases and forwards nothing. It still serves reads, applies settings, removes deleted queues, and ends prepared
// transactions. The copy from the primary is proposed directly to the log.

// ErrFrozen means that a request would change the messages of a frozen group.
var ErrFrozen = errors.New("messages cannot be changed or consumed, because this cluster is a standby or is fenced; use the primary")

// startFrozen replaces the takeover. No edge is waited for, because none can resume a consumer.
func (e *Engine) startFrozen(ctx context.Context) {
	e.txs.Start(ctx)
	e.serving = true
}

// dropRuntime discards the runtime state of a frozen queue that has changed. The next read builds it again.
func (e *Engine) dropRuntime(id queue.ID) {
	if q := e.queues[id]; q != nil {
		e.forget(q)
	}
}

// refuseFrozen responds to a request that would create a subscription, and reports whether r is such a request.
func (at *attachment) refuseFrozen(r Request) bool {
	switch r := r.(type) {
	case Subscribe:
		at.out.Send(Subscribed{Sub: r.Sub, Err: ErrFrozen})
	case Resume:
		at.out.Send(Cancelled{Sub: r.Sub, Err: ErrFrozen})
	case Get:
		at.out.Send(Got{Sub: r.Sub, Err: ErrFrozen})
	default:
		return false
	}
	return true
}
