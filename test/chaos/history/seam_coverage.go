package history

import "slices"

// checkSeamCoverage rejects a history that passes checkSeams only because there is nothing to check. Every queue's message counters must
// have been read, and at least one published message must have reached a consumer.
func checkSeamCoverage(events []Event) (found []Violation) {
	type roundQueue struct {
		round int
		name  string
	}
	covered := map[roundQueue]bool{}
	var confirmed, delivered bool
	for _, e := range events {
		confirmed = confirmed || (e.Type == SeamPublish && e.Outcome == OK)
		delivered = delivered || e.Type == SeamDeliver
		if e.Type == SeamAudit {
			covered[roundQueue{e.Round, e.Queue}] = true
		}
	}
	for _, e := range events {
		if q := (roundQueue{e.Round, e.Queue}); e.Type == SeamConfigure && !covered[q] {
			covered[q] = true
			found = append(found, violation(Incomplete, e, "the ledger of %s was not audited", e.Queue))
		}
	}
	first := slices.IndexFunc(events, func(e Event) bool { return e.Round > 0 })
	if first >= 0 && (!confirmed || !delivered) {
		found = append(found, violation(Incomplete, events[first], "the seam workload has no confirm or no delivery"))
	}
	return found
}
