package edge

import (
	"time"

	"github.com/warrenmq/warren/broker/confirm"
)

const (
	// maxLinger limits how long a batch waits for more messages. It also waits no longer than the previous commit took.
	maxLinger = 2 * time.Millisecond
	// maxStreamingLinger replaces maxLinger for publishers that do not wait for confirms. For them, a wait saves commits but adds latency.
	maxStreamingLinger = time.Millisecond
	// maxLingerSkips is the largest number of batches between two attempts, while waiting does not help.
	maxLingerSkips = 256
)

// linger decides whether a session's next batch waits briefly for the publishers that have just been confirmed. Without the wait, their
// next messages would just miss that batch. Publishers would split into two alternating sets, and each confirm would take two commits.
//
// A single publisher that waits for each confirm or reply is not delayed. The session's mutex guards all fields.
type linger struct {
	wake  func() // called when a wait times out
	timer *time.Timer

	until   time.Time
	waiting int // messages in the batch when the wait began
	want    int // number of messages that ends the wait; 0 if there is no wait

	skips   int // batches to send at once before the next attempt
	backoff int // grows with each useless wait
}

// begin is called when the last batch in flight is confirmed. waiting holds the receipts of the next batch.
func (l *linger) begin(confirmed, waiting []confirm.Receipt, commitTime time.Duration) {
	if len(confirmed) == 1 && (len(waiting) == 0 || waiting[0].Confirms == confirmed[0].Confirms) {
		return // the only publisher to wait for is alone, or has already published again
	}
	if l.skips > 0 {
		l.skips--
		return
	}
	limit := min(commitTime, maxLinger)
	if streaming(confirmed) {
		limit = min(limit, maxStreamingLinger)
	}
	l.until, l.waiting, l.want = time.Now().Add(limit), len(waiting), len(waiting)+len(confirmed)
	if l.timer == nil {
		l.timer = time.AfterFunc(limit, l.wake)
	} else {
		l.timer.Reset(limit)
	}
}

// holds reports whether a batch of this many messages must wait.
func (l *linger) holds(messages int) bool { return messages < l.want && time.Now().Before(l.until) }

// end is called when a batch is closed. A wait was useful if all expected messages arrived in time, or if it enlarged a stream's batch.
func (l *linger) end(batch []confirm.Receipt) {
	if l.want == 0 {
		return
	}
	l.timer.Stop()
	if time.Now().Before(l.until) || (len(batch) > l.waiting && streaming(batch)) {
		l.backoff /= 2
	} else {
		l.backoff = min(4*l.backoff+1, maxLingerSkips)
		l.skips = l.backoff
	}
	l.want = 0
}

// streaming reports whether at least half of a batch's messages directly follow a message from the same publisher.
func streaming(batch []confirm.Receipt) bool {
	repeats := 0
	for i := 1; i < len(batch); i++ {
		if batch[i].Confirms == batch[i-1].Confirms {
			repeats++
		}
	}
	return 2*repeats >= len(batch)
}
