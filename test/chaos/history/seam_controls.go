package history

import (
	"math"
	"slices"
	"time"
)

// The parameters of Settings.Backoff and Settings.Extendable.
const (
	BackoffMin        = 100 * time.Millisecond
	BackoffMax        = 800 * time.Millisecond
	BackoffMultiplier = 2
	BackoffJitter     = 0.25
	JobTimeout        = 2 * time.Second
)

// rateSlack is the number of deliveries allowed beyond the rate and its burst. Each new leader may deliver one message at once.
const rateSlack = 5

// checkRate checks the delivery rate on each connection. A fault can make deliveries arrive together, but none of them can have left the
// queue before the consumer connected.
func (q *seamQueue) checkRate() []Violation {
	counts := map[time.Duration]float64{}
	for _, e := range q.events[SeamDeliver] {
		counts[e.Since]++
		rate := q.highestRate(period{e.Since, e.At})
		if elapsed := e.At - e.Since; counts[e.Since] > rate*(elapsed.Seconds()+0.1)+1+rateSlack {
			return []Violation{violation(WrongPace, e, "%s delivered %v messages in %v, with a limit of %v per second", e.Queue, counts[e.Since], elapsed, rate)}
		}
	}
	return nil
}

// highestRate returns the highest delivery rate that q may have had during p. It is infinite if q may have had no limit.
func (q *seamQueue) highestRate(p period) (rate float64) {
	for _, v := range q.versions {
		if v.from > p.to || v.to < p.from {
			continue
		}
		if v.DeliveryRate == 0 {
			return math.Inf(1)
		}
		rate = max(rate, v.DeliveryRate)
	}
	if rate == 0 {
		return math.Inf(1)
	}
	return rate
}

// checkBackoff checks that a requeued message does not return early. It checks only a queue of long jobs, which no operator changes, and
// only healthy connections and messages that were published once. In other cases, an early delivery may be another copy of the message.
func (r *round) checkBackoff(q *seamQueue) (found []Violation) {
	if len(q.versions) == 0 || !q.versions[0].Extendable || !q.versions[0].Backoff {
		return nil
	}
	previous, requeues := map[int]Event{}, map[int]float64{}
	for _, e := range q.events[SeamDeliver] {
		before := previous[e.Seq]
		previous[e.Seq] = e
		if before.Action != Requeue || before.Since != e.Since || !r.healthy.cover(e.Since, e.At) {
			requeues[e.Seq] = 0
			continue
		}
		delay := min(float64(BackoffMin)*math.Pow(BackoffMultiplier, requeues[e.Seq]), float64(BackoffMax))
		requeues[e.Seq]++
		least := time.Duration(delay * (1 - BackoffJitter) * 0.9) // the margin is for corrections of the cluster time
		if e.At-before.At < least && r.publishedOnce(e.Seq) {
			found = append(found, violation(WrongPace, e, "returned after %v, but must wait at least %v: %s", e.At-before.At, least, describe(r.messages[e.Seq])))
		}
	}
	return found
}

func (r *round) publishedOnce(seq int) bool {
	publishes := slices.DeleteFunc(slices.Clone(r.messages[seq]), func(e Event) bool { return e.Type != SeamPublish })
	return len(publishes) == 1
}

// checkExtensions checks that no delivery timed out within JobTimeout of a successful extension, even during a fault.
func (q *seamQueue) checkExtensions() (found []Violation) {
	for _, e := range q.events[SeamExtensionRefused] {
		if e.At-e.Since < JobTimeout {
			found = append(found, violation(WrongPace, e, "message %d timed out in %s, %v after an extension", e.Seq, e.Queue, e.At-e.Since))
		}
	}
	return found
}
