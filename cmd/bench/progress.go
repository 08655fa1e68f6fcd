package bench

import (
	"fmt"
	"strings"
	"time"
)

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
		target += " and " + plural(len(r.endpoints)-1, "more URL")
	}
	return fmt.Sprintf("Running %s and %s on %s against %s.",
		plural(r.cfg.Publishers, "publisher"), plural(r.cfg.Consumers, "consumer"), plural(len(r.queues), "queue"), target)
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
