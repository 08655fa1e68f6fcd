package bench

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/plural"
)

// pollInterval is the interval between checks for a completed or stalled run. It does not affect the measurements, because the clients
// record their own timestamps.
const pollInterval = 50 * time.Millisecond

// poll calls the check function repeatedly until it returns true, a client fails or ctx is canceled.
func (r *run) poll(ctx context.Context, check func(now time.Duration) (done bool, err error)) error {
	ticks := time.Tick(pollInterval)
	for {
		if done, err := check(r.now()); done || err != nil {
			return err
		}
		select {
		case <-ticks:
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

// progress prints the rates and latencies of each second.
type progress struct {
	run      *run
	next     time.Duration
	previous sample
}

// sample is a snapshot of a run's totals.
type sample struct {
	at                                          time.Duration
	sent, confirmed, consumed, nacked, returned int64
	confirm, endToEnd                           *distribution
}

func newProgress(r *run) *progress {
	return &progress{run: r, next: r.start + time.Second, previous: sample{at: r.start, confirm: new(distribution), endToEnd: new(distribution)}}
}

// update prints a line if one is due.
func (p *progress) update(now time.Duration) {
	if now < p.next {
		return
	}
	r, s := p.run, &p.run.stats
	p.next += (now - p.next).Truncate(time.Second) + time.Second
	was, is := p.previous, sample{
		at: now, sent: s.sent.total.Load(), confirmed: s.confirmed.total.Load(), consumed: s.consumed.total.Load(),
		nacked: s.nacked.Load(), returned: s.returned.Load(),
		confirm: s.confirmLatency.snapshot(), endToEnd: s.endToEndLatency.snapshot(),
	}
	p.previous = is

	var parts []string
	rate := func(show bool, name string, n int64) {
		if show {
			parts = append(parts, fmt.Sprintf("%s %.0f/s", name, float64(n)/(is.at-was.at).Seconds()))
		}
	}
	latency := func(name string, d *distribution) {
		if d.count() > 0 {
			parts = append(parts, fmt.Sprintf("%s p50/p99 %.2f/%.2f ms", name, milliseconds(d.quantile(0.5)), milliseconds(d.quantile(0.99))))
		}
	}
	rate(r.cfg.Publishers > 0, "sent", is.sent-was.sent)
	rate(r.cfg.Publishers > 0 && r.cfg.ConfirmWindow > 0, "confirmed", is.confirmed-was.confirmed)
	rate(is.nacked > was.nacked, "nacked", is.nacked-was.nacked)
	rate(is.returned > was.returned, "returned", is.returned-was.returned)
	rate(r.cfg.Consumers > 0, "consumed", is.consumed-was.consumed)
	latency("confirm", is.confirm.since(was.confirm))
	latency("end-to-end", is.endToEnd.since(was.endToEnd))
	r.logf("%4.0fs  %s%s", (now - r.start).Seconds(), strings.Join(parts, ", "), p.state(was.at))
}

// state returns a status note for the progress interval with the given start time. The note is empty if nothing notable happened.
func (p *progress) state(start time.Duration) string {
	s := &p.run.stats
	from, until := s.period()
	switch {
	case s.blockedNow.Load() > 0:
		return fmt.Sprintf(" (blocked by the broker: %q)", *s.blockedReason.Load())
	case start < from:
		return " (warm-up)"
	case start >= until || p.run.countReached():
		return " (waiting for outstanding messages)"
	}
	return ""
}

// describe returns a one-line description of the workload.
func (r *run) describe() string {
	target := r.endpoints[0].String()
	if len(r.endpoints) > 1 {
		target += " and " + plural.Count(len(r.endpoints)-1, "more URL")
	}
	return fmt.Sprintf("Running %s and %s on %s against %s.",
		plural.Count(r.cfg.Publishers, "publisher"), plural.Count(r.cfg.Consumers, "consumer"), plural.Count(len(r.queues), "queue"), target)
}
