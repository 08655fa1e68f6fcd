package history

import "slices"

// checkStoredOnce finds queues that stored a message twice, as shown by deliveries from two different publish attempts. The cause is either
// a resent message that was not deduplicated, or two transactions that consumed and republished the same message.
func checkStoredOnce(events []Event) (found []Violation) {
	attempts := map[copyID][]int64{}
	for _, e := range events {
		if e.Type != Deliver || slices.Contains(attempts[e.copy()], e.Attempt) {
			continue
		}
		if earlier := attempts[e.copy()]; len(earlier) > 0 {
			found = append(found, violation(StoredTwice, e, "%s stored %s from attempt %d and from attempt %d", e.Queue, e.message(), earlier[0], e.Attempt))
		}
		attempts[e.copy()] = append(attempts[e.copy()], e.Attempt)
	}
	return found
}

// checkTransactions checks that transactions are atomic. Each transaction consumes a message and republishes it, and the copies must arrive
// in all target queues or in none, in agreement with the commit response.
//
// If the consumed message was never confirmed, missing copies are tolerated, because the final drain does not wait for them.
func checkTransactions(events []Event, l *Ledger) (found []Violation) {
	type output struct {
		copyID
		attempt int64
	}
	arrived := map[output]bool{}
	for _, e := range events {
		if e.Type == Deliver && e.Attempt != 0 {
			arrived[output{e.copy(), e.Attempt}] = true
		}
	}
	for _, e := range events {
		m := l.messages[e.message()]
		if e.Type != Commit || m == nil {
			continue
		}
		reached := slices.DeleteFunc(slices.Clone(e.Queues), func(q string) bool { return !arrived[output{copyID{e.message(), q}, e.Attempt}] })
		switch {
		case e.Outcome == Refused && len(reached) > 0:
			found = append(found, violation(WrongCommitResult, e, "transaction %d for %s on n%d was not committed (%s), but reached %v", e.Attempt, e.message(), e.Node, e.Detail, reached))
		case !m.confirmed || len(reached) == len(e.Queues):
		case len(reached) > 0:
			found = append(found, violation(HalfCommit, e, "transaction %d for %s on n%d reached only %v of %v", e.Attempt, e.message(), e.Node, reached, e.Queues))
		case e.Outcome == OK:
			found = append(found, violation(WrongCommitResult, e, "transaction %d for %s got commit-ok from n%d, but reached none of %v", e.Attempt, e.message(), e.Node, e.Queues))
		}
	}
	return found
}
