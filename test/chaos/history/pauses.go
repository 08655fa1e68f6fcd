package history

import "time"

// checkPauses finds messages that were both published and delivered while their queue was paused. Messages published before the pause are
// exempt, because they may already have been in flight.
//
// A resume request with an unknown outcome may take effect at any time until the cluster recovers. The check therefore skips pauses that
// begin between such a request and the recovery.
func checkPauses(events []Event, l *Ledger) (found []Violation) {
	pausedAt := map[string]time.Duration{}
	inDoubt := map[string]bool{}
	for _, e := range events {
		switch e.Type {
		case QueuePaused:
			if !inDoubt[e.Queue] {
				pausedAt[e.Queue] = e.At
			}
		case QueueResuming:
			delete(pausedAt, e.Queue)
		case QueueResumed:
			inDoubt[e.Queue] = inDoubt[e.Queue] || e.Outcome == Unknown
		case Recovered:
			clear(inDoubt)
		case Deliver:
			since, paused := pausedAt[e.Queue]
			if m := l.messages[e.message()]; paused && m != nil && m.sent > since {
				found = append(found, violation(PauseIgnored, e, "%s delivered %s, which was published at %s, although it was paused at %s", e.Queue, e.message(), seconds(m.sent), seconds(since)))
			}
		}
	}
	return found
}
