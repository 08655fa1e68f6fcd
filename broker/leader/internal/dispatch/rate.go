package dispatch

import (
	"math"
	"time"
)

const (
	// burstTime is how much unused rate a queue may save up, in addition to one message.
	burstTime = 100 * time.Millisecond
	// minRateWait is the shortest wait for the rate limit. At high rates, each pass therefore delivers a batch.
	minRateWait = 10 * time.Millisecond
)

// rateLimit is the token bucket for queue.Controls.DeliveryRate. A delivery takes one token. A queue without a limit has a nil
// *rateLimit, which allows everything.
type rateLimit struct {
	rate   float64 // tokens per second
	tokens float64
	at     time.Time // when tokens was last refilled

	reached    bool // the latest pass stopped at a consumer with credit because no token was left
	contended  bool // the latest complete pass left ready messages and a consumer waiting for a token
	getsWait   bool // the latest pass left a basic.get waiting for a token
	lastWasGet bool // the latest token went to a basic.get
}

// withRate returns the limit to use after the settings have changed. A new limit has one token, so a leader change causes no burst.
func (l *rateLimit) withRate(rate float64) *rateLimit {
	switch {
	case rate == 0:
		return nil
	case l == nil:
		return &rateLimit{rate: rate, tokens: 1, at: time.Now()}
	}
	l.refill()
	l.rate = rate
	return l
}

func (l *rateLimit) beginPass() {
	if l != nil {
		l.refill()
		l.reached, l.getsWait = false, false
	}
}

func (l *rateLimit) refill() {
	now := time.Now()
	l.tokens = min(l.tokens+now.Sub(l.at).Seconds()*l.rate, 1+burstTime.Seconds()*l.rate)
	l.at = now
}

// allowsDelivery reports whether a consumer that has credit may receive a message now.
func (l *rateLimit) allowsDelivery() bool {
	if l == nil {
		return true
	}
	l.reached = l.tokens < 1
	return !l.reached
}

// allowsGet reports whether a basic.get may take a message now. Waiting consumers take each token as soon as it exists, so a get would
// never find one. While consumers wait, gets therefore alternate with them, and may borrow the next token.
func (l *rateLimit) allowsGet() bool {
	switch {
	case l == nil:
		return true
	case l.contended:
		return !l.lastWasGet && l.tokens >= 0
	}
	return l.tokens >= 1
}

func (l *rateLimit) take(forGet bool) {
	if l != nil {
		l.tokens--
		l.lastWasGet = forGet
	}
}

func (l *rateLimit) wasReached() bool { return l != nil && l.reached }

// untilToken returns the time from the latest refill to the next token.
func (l *rateLimit) untilToken() time.Duration {
	return time.Duration(math.Ceil(max(1-l.tokens, 0) / l.rate * float64(time.Second)))
}

func (l *rateLimit) hasTokenBy(t time.Time) bool { return l.at.Add(l.untilToken()).Before(t) }

// GetsWait reports whether the latest pass left a basic.get waiting for its turn under the delivery rate.
func (q *Queue) GetsWait() bool { return q.limit != nil && q.limit.getsWait }

// AwaitsTurn reports whether the delivery rate holds back messages that c could take, and allows another delivery before the deadline. If
// so, a pass is scheduled for that time.
func (q *Queue) AwaitsTurn(c *Consumer, deadline time.Time) bool {
	l := q.limit
	return l != nil && l.contended && !q.settings.Paused && !c.Browse && c.HasCredit() && l.hasTokenBy(deadline)
}

// awaitToken ends a pass. If the rate limit held back a delivery or a get, it schedules a pass for the next token.
func (q *Queue) awaitToken() {
	l := q.limit
	if l == nil {
		return
	}
	l.contended = l.reached && q.msgs.ReadyCount() > 0
	if l.getsWait && (l.allowsGet() || q.msgs.ReadyCount() == 0) { // the consumers have had their turn, or have taken the last message
		q.host.ScheduleIn(0)
	}
	if l.contended || l.getsWait {
		q.host.ScheduleIn(max(l.untilToken(), minRateWait))
	}
}
