package history

import "time"

// checkExactlyOnce finds repeated deliveries from ExactlyOnce queues, with or without the redelivered flag.
func checkExactlyOnce(events []Event, l *Ledger) (found []Violation) {
	first := map[copyID]Event{}
	for _, e := range events {
		if e.Type != Deliver || !l.rules[e.Queue].ExactlyOnce {
			continue
		}
		if f, seen := first[e.copy()]; seen {
			found = append(found, violation(Repeated, e, "%s delivered %s to %s through n%d, %s after delivering it to %s through n%d",
				e.Queue, e.message(), e.Name, e.Node, seconds(e.At-f.At), f.Name, f.Node))
		} else {
			first[e.copy()] = e
		}
	}
	return found
}

// checkSessionOrder checks that the first deliveries of each publisher's confirmed messages are in order. Unlike checkOrder, it spans
// connections and ignores the redelivered flag.
func checkSessionOrder(events []Event, l *Ledger) (found []Violation) {
	type flow struct{ queue, client string }
	highest := map[flow]int{}
	seen := map[copyID]bool{}
	for _, e := range events {
		m := l.messages[e.message()]
		if e.Type != Deliver || !l.rules[e.Queue].SessionOrdered || m == nil || seen[e.copy()] {
			continue
		}
		f := flow{e.Queue, e.Client}
		if m.confirmed && e.Seq < highest[f] {
			found = append(found, violation(Reordered, e, "%s first delivered %s after #%d", e.Queue, e.message(), highest[f]))
		}
		highest[f], seen[e.copy()] = max(highest[f], e.Seq), true
	}
	return found
}

// checkSessions reports lost MQTT sessions and protocol violations.
func checkSessions(events []Event) (found []Violation) {
	for _, e := range events {
		switch {
		case e.Type == Resume && !e.Present:
			found = append(found, violation(SessionLost, e, "%s connected to n%d, and Session Present was false", e.Client, e.Node))
		case e.Type == BadPacket:
			found = append(found, violation(ProtocolError, e, "n%d sent to %s: %s", e.Node, e.Client, e.Detail))
		}
	}
	return found
}

// checkRetained finds stale retained messages. A message is stale if a newer one was confirmed before the subscription began.
func checkRetained(events []Event, l *Ledger) (found []Violation) {
	type confirmation struct {
		at  time.Duration
		seq int
	}
	confirms := map[string][]confirmation{} // by publisher; sorted by both time and sequence number
	for _, e := range events {
		list := confirms[e.Client]
		switch {
		case e.Type == Confirm && (len(list) == 0 || e.Seq > list[len(list)-1].seq):
			confirms[e.Client] = append(list, confirmation{e.At, e.Seq})
		case e.Type != Retained:
		case l.messages[e.message()] == nil:
			found = append(found, violation(Unexpected, e, "n%d has the retained message %s, which was not published", e.Node, e.message()))
		default:
			for len(list) > 0 && list[len(list)-1].at >= e.Since {
				list = list[:len(list)-1]
			}
			if n := len(list); n > 0 && e.Seq < list[n-1].seq {
				found = append(found, violation(StaleRetained, e, "a subscription through n%d at %s got the retained message %s, although #%d was confirmed at %s",
					e.Node, seconds(e.Since), e.message(), list[n-1].seq, seconds(list[n-1].at)))
			}
		}
	}
	return found
}
