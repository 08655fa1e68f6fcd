package forward

import (
	"cmp"
	"math"
	"time"
)

const (
	// burst is how much unused time a pacer may make up for by sending faster, for example after a timer fires late.
	burst = 50 * time.Millisecond
	// assumedMessageSize converts a byte rate into a prefetch count.
	assumedMessageSize = 4 << 10
)

// prefetch returns the prefetch count. Under a rate limit, it is about one second's worth of messages. With a larger count, deliveries
// could wait longer than the source's consumer timeout, and a shutdown would have many messages left to forward.
func (c *Config) prefetch() int {
	n := float64(min(cmp.Or(c.Prefetch, DefaultPrefetch), math.MaxUint16))
	for _, bound := range []float64{float64(c.Limit), c.MessageRate, c.ByteRate / assumedMessageSize} {
		if bound > 0 {
			n = min(n, math.Ceil(bound))
		}
	}
	return int(n)
}

// pacer spaces out messages so that neither the message rate limit nor the byte rate limit is exceeded.
type pacer struct {
	messageRate, byteRate float64
	next                  time.Time
}

// admit returns 0 and counts the message against the rate limits if it may be sent now. Otherwise it returns how long to wait.
func (p *pacer) admit(size int) time.Duration {
	var seconds float64
	if p.messageRate > 0 {
		seconds = 1 / p.messageRate
	}
	if p.byteRate > 0 {
		seconds = max(seconds, float64(size)/p.byteRate)
	}
	if seconds == 0 {
		return 0
	}
	now := time.Now()
	if wait := p.next.Sub(now); wait > 0 {
		return wait
	}
	if now.Sub(p.next) > burst {
		p.next = now.Add(-burst)
	}
	p.next = p.next.Add(time.Duration(min(seconds, math.MaxInt32) * float64(time.Second)))
	return 0
}

// backoff doubles a delay up to a limit. If the first delay already exceeds the limit, the delay stays constant.
type backoff struct{ first, limit, last time.Duration }

func (b *backoff) next() time.Duration {
	b.last = max(b.first, min(b.last, b.limit/2)*2)
	return b.last
}

func (b *backoff) reset() { b.last = 0 }
