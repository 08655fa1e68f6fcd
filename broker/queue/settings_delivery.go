package queue

import (
	"encoding/binary"
	"math"
	"strings"
	"time"
)

// Controls are the settings that pace a queue's consumers. Apply does not read them. A zero value means unset.
type Controls struct {
	DeliveryRate    float64 // maximum deliveries per second, over all consumers
	RetryMultiplier float64 // factor by which each retry delay exceeds the previous one; if unset, delays grow linearly
	RetryJitter     float64 // largest fraction by which a retry delay is shortened

	ConsumerTimeoutMax Limit // milliseconds after a delivery up to which its consumer may extend the consumer timeout
}

func (c *Controls) append(dst []byte) []byte {
	dst = appendNumber(dst, fieldDeliveryRate, c.DeliveryRate)
	dst = appendNumber(dst, fieldRetryMultiplier, c.RetryMultiplier)
	dst = appendNumber(dst, fieldRetryJitter, c.RetryJitter)
	return appendLimit(dst, fieldConsumerTimeoutMax, c.ConsumerTimeoutMax)
}

func appendNumber(dst []byte, tag byte, v float64) []byte {
	if v == 0 {
		return dst
	}
	return binary.LittleEndian.AppendUint64(append(dst, tag, 8, 0, 0, 0), math.Float64bits(v))
}

// positive reads a finite number above 0. It must refuse NaN, because settings that contain one would not equal themselves.
func (r *reader) positive() float64 {
	v := math.Float64frombits(r.Uint64())
	if v <= 0 || math.IsNaN(v) || math.IsInf(v, 0) {
		r.Fail()
	}
	return v
}

// GroupKey is the value of x-group-key or x-fair-key. It selects the field that holds a message's key. It is "" if the queue does not use
// the feature. Only the leader reads it.
type GroupKey string

// The message fields that can identify a message group.
const (
	GroupByRoutingKey    GroupKey = "routing-key"
	GroupByCorrelationID GroupKey = "correlation-id"
	GroupByGroupID       GroupKey = "group-id" // the AMQP 1.0 property, which maps to app-id in 0-9-1

	groupByHeader = "header:"
	maxHeaderName = 255
)

// Header returns NAME if k is header:NAME, and "" otherwise.
func (k GroupKey) Header() string {
	if name, ok := strings.CutPrefix(string(k), groupByHeader); ok && len(name) <= maxHeaderName {
		return name
	}
	return ""
}

// Valid reports whether k selects a supported message field.
func (k GroupKey) Valid() bool {
	return k == GroupByRoutingKey || k == GroupByCorrelationID || k == GroupByGroupID || k.Header() != ""
}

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
