package bench

import (
	"context"
	"fmt"
	"time"
)

// pollInterval is the interval between checks for a completed or stalled run. It does not affect the measurements, because the clients
// record their own timestamps.
const pollInterval = 50 * time.Millisecond

// poll calls the check function repeatedly until it returns true, a client fails or ctx is canceled.
func (r *run) poll(ctx context.Context, check func(now time.Duration) (done bool, err error)) error {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		if done, err := check(r.now()); done || err != nil {
			return err
		}
		select {
		case <-ticker.C:
		case err := <-r.failed:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// watchdog detects a stalled run by noticing that a progress counter has stopped changing.
type watchdog struct {
	value int64
	since time.Duration
}

// idle returns the time since the value last changed.
func (w *watchdog) idle(value int64, now time.Duration) time.Duration {
	if value != w.value {
		w.value, w.since = value, now
	}
	return now - w.since
}

// subscribe starts all consumers and waits until the broker has confirmed their subscriptions.
func (r *run) subscribe(ctx context.Context) error {
	for _, k := range r.consumers {
		k.start()
	}
	var progress watchdog
	return r.poll(ctx, func(now time.Duration) (bool, error) {
		missing := r.subscriptions.Load()
		if missing > 0 && !r.endpoints[0].stream && progress.idle(missing, now) >= r.cfg.Timeout { // a stream client has its own timeout
			return false, fmt.Errorf("no reply to basic.consume within %v; check the broker, or raise --timeout", r.cfg.Timeout)
		}
		return missing == 0, nil
	})
}

// supervise prints progress until the run is complete. After the last publish, it waits for the
// outstanding confirms and deliveries as long as they keep arriving.
func (r *run) supervise(ctx context.Context) error {
	s := &r.stats
	_, deadline := s.period()
	lines := newProgress(r)
	progress := watchdog{since: r.now()}
	return r.poll(ctx, func(now time.Duration) (bool, error) {
		lines.update(now)
		if r.cfg.Publishers == 0 {
			return now >= deadline || r.countReached(), nil
		}
		finished := r.publishing.Load() == 0 // read this before the sent count, so that the count is final whenever finished is true
		if r.unacknowledged() == 0 && !r.awaitingDeliveries() {
			progress.since = now
			return finished && (now >= deadline || r.countReached()), nil
		}
		events := s.confirmed.total.Load() + s.nacked.Load() + s.consumed.total.Load()
		if r.cfg.ConfirmWindow == 0 {
			events += s.written.Load()
		}
		if progress.idle(events, now) < r.cfg.Timeout {
			return false, nil
		}
		if len(r.cfg.QueueNames) > 0 && r.unacknowledged() == 0 && s.blockedNow.Load() == 0 {
			// Other consumers of a user-specified queue may have taken the missing messages, so report them without failing the run.
			return finished && (now >= deadline || r.countReached()), nil
		}
		return false, r.stalled()
	})
}

// countReached reports whether the run has reached Config.Count. It checks sent messages, or consumed messages in a consumer-only run.
func (r *run) countReached() bool {
	switch {
	case r.cfg.Count == 0:
		return false
	case r.cfg.Publishers == 0:
		return r.stats.consumed.total.Load() >= r.cfg.Count
	}
	return r.stats.sent.total.Load() >= r.cfg.Count*int64(r.cfg.Publishers)
}

// unacknowledged returns the number of unconfirmed messages. With confirms off, it returns the number of messages still being written.
func (r *run) unacknowledged() int64 {
	if r.cfg.ConfirmWindow > 0 {
		return r.stats.unconfirmed()
	}
	written := r.stats.written.Load()
	return r.stats.sent.total.Load() - written
}

// accepted returns the number of sent messages, excluding nacked and returned messages.
func (r *run) accepted() int64 {
	rejected := r.stats.nacked.Load() + r.stats.returned.Load()
	return r.stats.sent.total.Load() - rejected
}

// expected returns the number of deliveries that the accepted messages cause. Every stream protocol consumer receives all of its stream.
func (r *run) expected() int64 {
	if r.endpoints[0].stream {
		return r.accepted() * int64(r.cfg.Consumers/len(r.queues))
	}
	return r.accepted()
}

// undelivered returns the number of messages accepted but not yet consumed. It only compares totals, so a duplicate can hide a missing
// message.
func (r *run) undelivered() int64 {
	if !r.cfg.endToEnd() {
		return 0
	}
	received := r.stats.recognized.Load()
	if !r.cfg.timestamped() {
		received = max(r.stats.consumed.total.Load()-r.backlog, 0)
	}
	return max(r.expected()-received, 0)
}

// awaitingDeliveries reports whether the consumers should keep waiting for this run's messages. They stop once their total reaches the
// initial backlog plus this run's messages, so that other applications' traffic cannot prolong the wait forever.
func (r *run) awaitingDeliveries() bool {
	return r.undelivered() > 0 && r.stats.consumed.total.Load() < r.backlog+r.expected()
}

// stalled returns the error for a broker that has made no progress within the timeout.
func (r *run) stalled() error {
	switch {
	case r.stats.blockedNow.Load() > 0:
		return fmt.Errorf("no progress for %v because the broker blocks publishers (%q); clear its resource alarm, or raise --timeout",
			r.cfg.Timeout, *r.stats.blockedReason.Load())
	case r.unacknowledged() > 0:
		return fmt.Errorf("no progress for %v while %d messages wait for the broker to accept them; check the broker, or raise --timeout",
			r.cfg.Timeout, r.unacknowledged())
	}
	return fmt.Errorf("no delivery for %v while %d messages are missing; the broker is stalled or has lost them, or a policy dropped them",
		r.cfg.Timeout, r.undelivered())
}
