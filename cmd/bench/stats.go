package bench

import (
	"math"
	"sync/atomic"
	"time"
)

// never is a time later than any event in a run. All times are durations since the run was created.
const never = time.Duration(math.MaxInt64)

// counter counts messages.
type counter struct {
	total    atomic.Int64
	measured atomic.Int64 // messages counted after the warm-up and before the deadline
	last     atomic.Int64 // time of the latest increment
}

// latencies holds latency samples, with the warm-up kept separate. Warm-up samples appear in the progress lines but not in the result.
type latencies struct {
	warmup, measured histogram
}

// stats holds the measurements of all clients of a run. It is safe for concurrent use.
type stats struct {
	from, until atomic.Int64 // bounds of the measured period; both have the value "never" before the run starts

	sent, confirmed, consumed counter
	written                   atomic.Int64 // number of messages whose socket write has completed
	nacked, returned          atomic.Int64
	recognized                atomic.Int64 // consumed messages that carry this run's timestamp
	redelivered               atomic.Int64
	claimed                   atomic.Int64 // number of deliveries counted toward Config.Count in a consumer-only run

	sendDelay, confirmLatency, endToEndLatency latencies

	blockedNow, blockedTotal atomic.Int64 // number of blocked connections, and total number of connection.blocked notifications
	blockedReason            atomic.Pointer[string]
}

func (s *stats) setPeriod(from, until time.Duration) {
	s.until.Store(int64(until))
	s.from.Store(int64(from))
}

func (s *stats) period() (from, until time.Duration) {
	return time.Duration(s.from.Load()), time.Duration(s.until.Load())
}

func (s *stats) count(c *counter, n int64, now time.Duration) {
	if n == 0 {
		return
	}
	if from, until := s.period(); now >= from && now < until {
		c.measured.Add(n)
	}
	c.last.Store(int64(now))
	c.total.Add(n)
}

// observe records the latency of a message. It counts in the result if its scheduled send time (due) is in the measured period, even if it
// completes after that period.
func (s *stats) observe(l *latencies, due, now time.Duration) {
	if int64(due) < s.from.Load() {
		l.warmup.add(now - due)
	} else {
		l.measured.add(now - due)
	}
}

// observeWaiting records how long n unfinished messages have waited so far. Their scheduled send times are step nanoseconds apart and end
// at newest.
func (s *stats) observeWaiting(l *latencies, n int64, newest time.Duration, step float64, now time.Duration) {
	from, _ := s.period()
	if newest < from {
		return
	}
	if step > 0 {
		n = min(n, int64(float64(newest-from)/step)+1) // excludes warm-up messages
	}
	l.measured.addSeries(max(now-newest, 0), step, n)
}

// unconfirmed returns the number of sent messages that were neither confirmed nor nacked.
func (s *stats) unconfirmed() int64 {
	answered := s.confirmed.total.Load() + s.nacked.Load()
	return s.sent.total.Load() - answered
}

// snapshot returns all samples, from both the warm-up and the measured period.
func (l *latencies) snapshot() *distribution {
	d := l.warmup.snapshot()
	for i := range d {
		d[i] += l.measured.buckets[i].Load()
	}
	return d
}
