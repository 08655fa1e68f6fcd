package bench

import (
	"math"
	"math/bits"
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

// Each power of two is divided into 128 buckets, so a bucket's width is less than 1% of its value.
const (
	precisionBits = 7
	bucketCount   = (64 - precisionBits) << precisionBits
)

// histogram counts durations of any size in fixed memory. It is safe for concurrent use.
type histogram struct {
	buckets [bucketCount]atomic.Int64
}

func bucketOf(d time.Duration) int {
	v := uint64(max(d, 0))
	shift := max(bits.Len64(v)-precisionBits-1, 0)
	return shift<<precisionBits + int(v>>shift)
}

// bucketRange returns the lowest and the highest duration of a bucket.
func bucketRange(bucket int) (lowest, highest time.Duration) {
	shift := max(bucket>>precisionBits-1, 0)
	lowest = time.Duration(bucket-shift<<precisionBits) << shift
	return lowest, lowest + (1<<shift - 1)
}

func (h *histogram) add(d time.Duration) { h.buckets[bucketOf(d)].Add(1) }

// addSeries adds n samples: first, first+step, and so on. step is in nanoseconds. It iterates over buckets instead of samples, because n
// can be in the billions when an unrealistic target rate leaves messages unsent.
func (h *histogram) addSeries(first time.Duration, step float64, n int64) {
	for i := int64(0); i < n; {
		d := first + time.Duration(float64(i)*step)
		bucket, inBucket := bucketOf(d), n-i
		if _, highest := bucketRange(bucket); float64(highest-d) < step*float64(inBucket-1) {
			inBucket = int64(float64(highest-d)/step) + 1
		}
		h.buckets[bucket].Add(inBucket)
		i += inBucket
	}
}

// distribution is a copy of a histogram's buckets.
type distribution [bucketCount]int64

func (h *histogram) snapshot() *distribution {
	d := new(distribution)
	for i := range d {
		d[i] = h.buckets[i].Load()
	}
	return d
}

// since returns the samples that were added after an earlier snapshot.
func (d *distribution) since(earlier *distribution) *distribution {
	added := *d
	for i := range added {
		added[i] -= earlier[i]
	}
	return &added
}

func (d *distribution) count() (n int64) {
	for _, c := range d {
		n += c
	}
	return n
}

// quantile returns the q-quantile of the samples, rounded up to the upper bound of its bucket. It returns 0 if there are no
// samples.
func (d *distribution) quantile(q float64) time.Duration {
	n := d.count()
	rank := min(max(int64(math.Ceil(q*float64(n))), 1), n)
	for bucket, c := range d {
		rank -= c
		if rank <= 0 {
			_, highest := bucketRange(bucket)
			return highest
		}
	}
	return 0
}
