package amqpclient

import (
	"context"
	"errors"
)

// Fetch requests up to n currently available messages and passes them to the callback as they arrive. The receiver's prefetch must be 0, so
// that only Fetch grants credit.
//
// Close does not send the "released" outcome for fetched messages that are still unsettled, because RabbitMQ can move a released message to
// the back of a quorum queue. Without an outcome, the server requeues them at the front, which preserves their order.
func (r *Receiver) Fetch(ctx context.Context, n int, each func([]Transfer) error) error {
	r.mu.Lock()
	r.credit = uint32(n)
	r.drainLocked()
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.draining = false
	}()
	for {
		transfers, err := r.Receive(ctx)
		if errors.Is(err, ErrCanceled) {
			return nil
		}
		if err == nil {
			err = each(transfers)
		}
		if err != nil {
			return err
		}
	}
}
