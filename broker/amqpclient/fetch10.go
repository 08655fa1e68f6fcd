package amqpclient

import (
	"context"
	"errors"
)

// Fetch asks for up to n messages that are available now, and passes them to each as they arrive. The receiver must
// have a prefetch of 0, so that it grants no other credit. Close then leaves unsettled deliveries to the server, which
// requeues them at the front, whereas RabbitMQ can move a released message to the back of a quorum queue.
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
