package queue

import (
	"math"
	"time"
)

// RetryDelay returns how long a requeued message of the given queue waits. The jitter depends only on the message and its requeue count,
// so a new leader computes the same delay.
func (s *Settings) RetryDelay(id ID, it *Item) time.Duration {
	delay := s.RetryAfter(it.Failed)
	if s.Controls.RetryMultiplier != 0 {
		delay = s.exponentialDelay(it)
	}
	fraction := min(s.Controls.RetryJitter, 1) * jitter(id, it)
	return delay - time.Duration(float64(delay)*fraction)
}

// exponentialDelay grows with every requeue unless only failures are delayed. Otherwise a consumer that uses basic.nack, which is not a
// failure in a quorum queue, would never back off.
func (s *Settings) exponentialDelay(it *Item) time.Duration {
	attempts := it.Returned
	if s.Retry == RetryFailed {
		attempts = it.Failed
	}
	most := min(max(s.RetryMax.N, 0), math.MaxInt64/int64(time.Millisecond))
	grown := float64(s.RetryMin.N) * math.Pow(s.Controls.RetryMultiplier, float64(max(attempts, 1)-1)) // may be +Inf
	if grown < float64(most) {
		most = int64(math.Round(grown))
	}
	return time.Duration(most) * time.Millisecond
}

// jitter returns an evenly distributed number in [0, 1). It hashes its inputs with the finalizer of SplitMix64.
func jitter(id ID, it *Item) float64 {
	var h uint64
	for _, v := range [...]uint64{uint64(id), it.Seq, uint64(it.Returned)} {
		h += v + 0x9e3779b97f4a7c15
		h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
		h = (h ^ h>>27) * 0x94d049bb133111eb
		h ^= h >> 31
	}
	return float64(h>>32) / (1 << 32)
}
