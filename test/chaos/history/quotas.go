package history

import "time"

// checkRates finds queues that confirmed more messages than their Rate and Burst allow. During a fault, it allows the full rate for each
// node with a publisher, because the nodes may be unable to coordinate the quota.
func checkRates(events []Event, l *Ledger) (found []Violation) {
	excess := map[string]float64{} // a leaky bucket for each queue, in messages
	var healthy bool
	var last time.Duration
	for _, e := range events {
		for q, level := range excess {
			rate := l.rules[q].Rate
			if !healthy {
				rate *= l.rules[q].RateNodes
			}
			excess[q] = max(0, level-float64(rate)*(e.At-last).Seconds())
		}
		last = e.At
		switch m := l.messages[e.message()]; {
		case e.Type == Fault || e.Type == Recovered:
			healthy = e.Type == Recovered
		case e.Type == Confirm && m != nil:
			for _, q := range m.queues {
				r := l.rules[q]
				if r.Rate == 0 {
					continue
				}
				if excess[q]++; excess[q] > float64(r.Burst) {
					found = append(found, violation(QuotaExceeded, e, "with %s, %s is more than %d messages ahead of %d per second", e.message(), q, r.Burst, r.Rate))
					excess[q] = 0
				}
			}
		}
	}
	return found
}

// checkCapacities finds queues that accepted messages beyond their Capacity. It skips periods with a fault, because the publisher's node
// may then not know the current storage use.
func checkCapacities(events []Event, l *Ledger) (found []Violation) {
	healthy := healthyPeriods(events)
	stored := map[string]map[messageID]bool{}
	delivered := map[copyID]bool{}
	for _, e := range events {
		switch m := l.messages[e.message()]; {
		case e.Type == Declare && l.rules[e.Queue].Capacity > 0:
			stored[e.Queue] = map[messageID]bool{}
		case e.Type == Deliver && stored[e.Queue] != nil:
			delivered[e.copy()] = true
			delete(stored[e.Queue], e.message())
		case e.Type == Confirm && m != nil:
			for _, q := range m.queues {
				if stored[q] == nil || delivered[copyID{e.message(), q}] {
					continue
				}
				stored[q][e.message()] = true
				if limit := l.rules[q].Capacity; len(stored[q]) > limit && healthy.cover(m.sent, e.At) {
					found = append(found, violation(QuotaExceeded, e, "with %s, %s stores %d messages, and its quota allows %d", e.message(), q, len(stored[q]), limit))
				}
			}
		}
	}
	return found
}
