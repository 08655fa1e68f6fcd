package history

import "slices"

// checkBrowsers checks the non-destructive consumers (browsers). Each browser must see all confirmed messages of its queue in order, from
// the beginning. If a message is missing, an earlier browser wrongly removed it.
func checkBrowsers(events []Event, l *Ledger) (found []Violation) {
	confirmed := map[string][]messageID{} // by queue, in the order of publishing
	position := map[int]int{}             // index of the next expected message, by subscription
	for _, e := range events {
		switch m := l.messages[e.message()]; {
		case e.Type == Publish && m.confirmed:
			for _, q := range e.Queues {
				confirmed[q] = append(confirmed[q], e.message())
			}
		case e.Type != Browse:
		case m == nil || !slices.Contains(m.queues, e.Queue):
			found = append(found, violation(Unexpected, e, "a browser of %s saw %s, which was not published to it", e.Queue, e.message()))
		case m.confirmed:
			at := slices.Index(confirmed[e.Queue], e.message())
			if at != position[e.Subscription] {
				found = append(found, violation(BrowseSkipped, e, "a browser of %s on n%d saw %s at position %d instead of %d", e.Queue, e.Node, e.message(), position[e.Subscription], at))
			}
			position[e.Subscription] = at + 1
		}
	}
	return found
}
