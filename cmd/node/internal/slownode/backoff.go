package slownode

import "time"

const (
	minBackoff = 10 * time.Second
	maxBackoff = 5 * time.Minute
	// forgetAfter is the failure-free time after which a node's earlier failures no longer count.
	forgetAfter = 10 * time.Minute
)

// backoff computes the delay before a recovered node gets its leaderships back.
type backoff struct {
	delay time.Duration
	since time.Time // the end of the latest failure
}

// recordFailure starts the next delay. After a recent failure, the delay doubles. Otherwise it starts again at the given initial value.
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
	counted bool // set while the peer is in an outage that counts as a failure
}

// observe records the peer's state and reports whether the peer has just recovered from a failure. An outage is not a failure if any call
// marks it as excused. The first failure starts no backoff, so a single crash is treated like a normal restart.
func (o *outages) observe(now time.Time, up, excused bool) (recovered bool) {
	recovered = up && o.counted
	if recovered {
		o.recordFailure(now, 0)
	}
	o.counted = !up && !excused && (o.up || o.counted)
	o.up = up
	return recovered
}
