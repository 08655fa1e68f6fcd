package slownode

import "time"

const (
	minBackoff = 10 * time.Second
	maxBackoff = 5 * time.Minute
	// forgetAfter is how long a node must stay healthy before its earlier failures no longer count.
	forgetAfter = 10 * time.Minute
)

// backoff computes how long leadership stays away from a node that has recovered.
type backoff struct {
	delay time.Duration
	since time.Time // the end of the latest failure
}

// recordFailure starts the next delay. The delay is first if the node has not failed recently, and doubles otherwise.
func (b *backoff) recordFailure(now time.Time, first time.Duration) {
	b.delay = min(max(2*b.delay, minBackoff), maxBackoff)
	if now.Sub(b.since) >= forgetAfter {
		b.delay = first
	}
	b.since = now
}

func (b *backoff) remaining(now time.Time) time.Duration {
	return max(0, b.since.Add(b.delay).Sub(now))
}

// outages tracks the failures of one peer.
type outages struct {
	backoff
	up      bool
	counted bool // the peer is down, and this outage counts as a failure
}

// observe records the peer's state, and reports whether a failure has just ended. An outage that is excused at any point
// is not a failure. The first failure causes no delay, so that a single crash costs no more than a restart.
func (o *outages) observe(now time.Time, up, excused bool) (recovered bool) {
	recovered = up && o.counted
	if recovered {
		o.recordFailure(now, 0)
	}
	o.counted = !up && !excused && (o.up || o.counted)
	o.up = up
	return recovered
}
