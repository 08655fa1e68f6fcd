package queue

import (
	"math"
	"testing"
	"time"
)

func TestExponentialRetryDelay(t *testing.T) {
	const longest = math.MaxInt64 / time.Millisecond * time.Millisecond
	for _, c := range []struct {
		retry            Retry
		multiplier       float64
		most             int64
		returned, failed uint32
		want             time.Duration
	}{
		{RetryAll, 0, 9000, 4, 3, 300 * time.Millisecond},
		{RetryAll, 2, 9000, 1, 0, 100 * time.Millisecond},
		{RetryAll, 2, 9000, 4, 0, 800 * time.Millisecond},
		{RetryFailed, 1.5, 9000, 9, 3, 225 * time.Millisecond},
		{RetryAll, 1, 9000, 9, 9, 100 * time.Millisecond},
		{RetryAll, 2, 9000, 8, 8, 9 * time.Second},
		{RetryAll, 1000, math.MaxInt64, math.MaxUint32, 0, longest},
	} {
		s := Settings{Retry: c.retry, RetryMin: Limit{true, 100}, RetryMax: Limit{true, c.most}, Controls: Controls{RetryMultiplier: c.multiplier}}
		if got := s.RetryDelay(1, &Item{Returned: c.returned, Failed: c.failed}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestJitterSpreadsRetriesEvenlyBelowTheDelay(t *testing.T) {
	s := Settings{Retry: RetryAll, RetryMin: Limit{true, 1000}, RetryMax: Limit{true, 1000}, Controls: Controls{RetryJitter: 0.5}}
	var buckets [5]int
	for seq := range uint64(1000) {
		delay := s.RetryDelay(1, &Item{Seq: seq, Returned: 1})
		if delay <= time.Second/2 || delay > time.Second {
			t.Fatalf("message %d waits %v", seq, delay)
		}
		buckets[(time.Second-delay)/(100*time.Millisecond)]++
	}
	for _, n := range buckets {
		if n < 150 {
			t.Fatalf("uneven delays: %v", buckets)
		}
	}
}

func TestControlsAreEncodedAndNeedLevel4(t *testing.T) {
	s := Settings{Controls: Controls{DeliveryRate: 0.5, RetryMultiplier: 2, RetryJitter: 0.25, ConsumerTimeoutMax: Limit{true, 9}}}
	r := newReader(s.append(nil))
	if got := r.settings(); got != s || s.level() != 4 {
		t.Errorf("decoded %+v, level %d", got, s.level())
	}
	for _, bad := range []float64{math.NaN(), math.Inf(1), -1} {
		s.Controls.DeliveryRate = bad
		r = newReader(s.append(nil))
		if got := r.settings(); !r.Failed() {
			t.Errorf("decoded %+v", got.Controls)
		}
	}
}
