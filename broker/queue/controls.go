package queue

import (
	"encoding/binary"
	"math"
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
