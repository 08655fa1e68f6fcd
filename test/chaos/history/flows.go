package history

import "time"

const (
	// evictionTime is how long the broker may go on delivering to a consumer whose connection was lost.
	evictionTime = 10 * time.Second
	// returnLimit is the time allowed from the end of a fault with a Limit until the cluster is fully replicated.
	returnLimit = 30 * time.Second
)

// checkFlows checks the queues with Rules.Flow. They must not cancel their consumer, or repeat a message that it has acknowledged.
// Confirmed messages must first arrive in order, even across connections. The exception is a message that may have been delivered to an
// earlier connection and lost with it.
func checkFlows(events []Event, l *Ledger) (found []Violation) {
	type subscription struct {
		queue string
		id    int
	}
	began, highest, lastTo := map[subscription]time.Duration{}, map[string]int{}, map[copyID]subscription{}
	for _, e := range events {
		if e.Type == ConsumerCanceled {
			found = append(found, violation(Canceled, e, "n%d canceled the consumer of %s", e.Node, e.Queue))
		}
		m, s := l.messages[e.message()], subscription{e.Queue, e.Subscription}
		if e.Type != Deliver || !l.rules[e.Queue].Flow || m == nil {
			continue
		}
		if _, ok := began[s]; !ok {
			began[s] = e.At
		}
		requeued := e.Redelivered && (isUntimed(events) || m.sent < began[s]+evictionTime)
		switch last, seen := lastTo[e.copy()]; {
		case seen && !e.Redelivered:
			found = append(found, violation(Duplicate, e, "%s delivered %s again without the redelivered flag", e.Queue, e.message()))
		case seen && last == s:
			found = append(found, violation(AckIgnored, e, "%s delivered %s again to the consumer that had acknowledged it", e.Queue, e.message()))
		case !seen && m.confirmed && !requeued && e.Seq < highest[e.Queue]:
			found = append(found, violation(Reordered, e, "%s delivered %s after #%d", e.Queue, e.message(), highest[e.Queue]))
		}
		highest[e.Queue], lastTo[e.copy()] = max(highest[e.Queue], e.Seq), s
	}
	return found
}

// checkRecoveryTimes checks the faults that have a Limit. It bounds the gaps between the confirms of flows, from the start of the fault
// until the cluster has recovered.
func checkRecoveryTimes(events []Event) (found []Violation) {
	measured := timelines(events)
	var fault, healed Event
	for _, e := range events {
		switch {
		case e.Type == Fault:
			fault = e
		case e.Type == Heal:
			healed = e
		case e.Type == Recovered && fault.Limit > 0:
			w := window{start: fault.At, end: e.At, cutoff: e.At}
			for queue, t := range measured {
				if gap := w.longestGap(t.confirms); t.rules.Flow && gap > fault.Limit {
					found = append(found, violation(SlowRecovery, fault, "%s: %s had no confirm for %s, and the limit is %s", fault.Detail, queue, seconds(gap), fault.Limit))
				}
			}
			if took := e.At - healed.At; took > returnLimit {
				found = append(found, violation(SlowRecovery, fault, "%s: the cluster recovered %s after the fault, and the limit is %s", fault.Detail, seconds(took), returnLimit))
			}
		}
	}
	return found
}
