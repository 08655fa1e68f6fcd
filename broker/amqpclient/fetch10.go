package amqpclient

import (
	"context"
	"errors"
)

// Fetch requests up to n currently available messages and passes them to the callback as they arrive. The receiver
// must have a prefetch of 0, so that it grants no other credit. After a Fetch, Close does not release unsettled
// deliveries, so the server requeues them at the front. (RabbitMQ can move a released message to the back of a
// quorum queue.)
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
