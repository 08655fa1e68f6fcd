package core

import (
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// ExtendTimeout is the pseudo-queue to which an AMQP 0-9-1 or STOMP client sends a delivery's identifier to extend the consumer timeout.
// No real queue can have this name, because the prefix "amq." is reserved.
const ExtendTimeout = "amq.warren.extend-timeout"

// Extension is a consumer's latest extension of the consumer timeout. The zero value extends nothing.
//
// An extension covers all of the consumer's deliveries, because prefetched messages wait behind the long job. A later delivery therefore
// never has an earlier deadline, which keeps timeouts in the order that message groups need.
type Extension struct {
	at    time.Duration // on the clock of Client.AckTime
	limit time.Duration // the queue's consumer-timeout-max at that time
}

// Deadline returns when a delivery times out. delivered and the result are on the clock of Client.AckTime.
func (e Extension) Deadline(delivered, timeout time.Duration) time.Duration {
	return max(delivered+timeout, min(e.at+timeout, delivered+e.limit))
}

// NewExtension returns an extension that starts now, for a consumer with the given timeout. It fails if the queue's current settings do
// not allow one. A consumer without a timeout needs no permission. The caller must not hold a lock.
func (s *Session) NewExtension(id queue.ID, timeout time.Duration) (e Extension, err error) {
	s.c.cfg.Definitions.View(func(t *topology.Topology) {
		q := t.QueueByID(id)
		if q == nil {
			err = errorf(PreconditionFailed, "cannot extend the consumer timeout: the queue was deleted")
			return
		}
		e = Extension{at: s.c.AckTime(), limit: milliseconds(t.Settings(q).Controls.ConsumerTimeoutMax.N)}
		if timeout > 0 && e.limit <= timeout {
			err = errorf(PreconditionFailed, "cannot extend the consumer timeout: set consumer-timeout-max above %d ms for queue '%s' in vhost '%s'",
				timeout.Milliseconds(), q.Name, q.VHost)
		}
	})
	return e, err
}

// Extend restarts the consumer timeout of all unacknowledged deliveries, within the queue's consumer-timeout-max.
func (k *Consumer) Extend() error {
	e, err := k.session.NewExtension(k.Queue.ID, k.CurrentTimeout())
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.extension = e
	return nil
}
