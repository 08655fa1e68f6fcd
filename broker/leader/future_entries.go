package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// futureEntries bounds the age of messages whose entry time is in the future, because the cluster time went back or an
// older release stored them with a wrong clock. Such a message would hold up the expiry of all messages behind it. It is
// at least as old as the time for which this leader has known it.
type futureEntries struct {
	below uint64    // the messages with lower numbers existed at seen
	seen  time.Time // on the monotonic clock
}

// enqueuedAt returns the time from which the queue's TTL counts for a message. next is the queue's next number.
func (f *futureEntries) enqueuedAt(it *queue.Item, next uint64, now time.Time) time.Time {
	if it.Seq >= f.below {
		if !it.At.After(now) {
			return it.At
		}
		f.below, f.seen = next, time.Now()
	}
	if latest := now.Add(-time.Since(f.seen)); latest.Before(it.At) {
		return latest
	}
	return it.At
}
