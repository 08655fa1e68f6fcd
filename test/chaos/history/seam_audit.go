package history

import (
	"fmt"
	"slices"
	"time"
)

// checkAudit checks the broker's message counters for a queue against the history. The argument allowed holds every path that any message
// may have taken through the queues.
func (q *seamQueue) checkAudit(audit Event, allowed *paths) (found []Violation) {
	c := audit.Counts
	if c == nil {
		return []Violation{violation(WrongLedger, audit, "%s has no ledger: %s", audit.Queue, audit.Detail)}
	}
	if (c.Held > 0 && !q.versions[0].Stream) || c.DeadLetters["pending"] > 0 {
		found = append(found, violation(Stuck, audit, "%s still holds messages after the drain: %+v", audit.Queue, *c))
	}
	problems := q.forbiddenReasons(audit, allowed)
	if c.Stored != c.Held+c.Removed || c.Removed != c.Acknowledged+c.Moved+sum(c.Discarded)+sum(c.DeadLettered) || sum(c.DeadLetters) != sum(c.DeadLettered) {
		problems = append(problems, "does not add up")
	}
	if q.counts() != nil {
		for _, b := range q.bounds(c, allowed.forwarded[audit.Queue], allowed.round.healthy) {
			if b.got < b.least {
				problems = append(problems, fmt.Sprintf("counts %d as %s, but the history requires at least %d", b.got, b.name, b.least))
			} else if b.got > b.most && !b.open {
				problems = append(problems, fmt.Sprintf("counts %d as %s, but the history allows at most %d", b.got, b.name, b.most))
			}
		}
	}
	for _, problem := range problems {
		found = append(found, violation(WrongLedger, audit, "the ledger of %s %s: %+v", audit.Queue, problem, *c))
	}
	return found
}

func sum(counts map[string]int) (total int) {
	for _, n := range counts {
		total += n
	}
	return total
}

// forbiddenReasons lists the reasons for message removal that the broker counted but the history rules out. Dead-letter cycles are always
// ruled out, because the workload has none. So is corruption, because faults always leave an intact copy of each record.
func (q *seamQueue) forbiddenReasons(audit Event, allowed *paths) (problems []string) {
	check := func(what string, counts map[string]int, allows func(reason string) bool) {
		for reason, n := range counts {
			if n > 0 && !allows(reason) {
				problems = append(problems, fmt.Sprintf("counts %d as %s.%s, which nothing allowed", n, what, reason))
			}
		}
	}
	check("discarded", audit.Counts.Discarded, func(reason string) bool {
		return allowed.discards[exit{audit.Queue, reason}] || (reason == "skipped" && q.versions[0].AtMostOnce)
	})
	check("dead_lettered", audit.Counts.DeadLettered, func(reason string) bool { return allowed.deadLetters[exit{audit.Queue, reason}] })
	targetDeleted := slices.ContainsFunc(q.versions, func(v version) bool { return allowed.discards[exit{v.DeadLetterTo, queueDeleted}] })
	check("dead_letters", audit.Counts.DeadLetters, func(result string) bool {
		return result == "confirmed" || result == "pending" || (result == noTarget && (targetDeleted || allowed.discards[exit{audit.Queue, noTarget}]))
	})
	return problems
}

// bound is the allowed range of one of the broker's message counters, derived from the history.
type bound struct {
	name             string
	got, least, most int
	open             bool // the history gives no upper bound
}

// bounds returns the allowed range of each count. `forwarded` means that other queues can send messages to this queue.
func (q *seamQueue) bounds(c *Counts, forwarded bool, healthy periods) []bound {
	sends := q.events[SeamPublish]
	sent, stored, actions := map[int]bool{}, map[int]bool{}, map[Action]int{}
	for _, e := range sends {
		sent[e.Seq] = true
		if e.Outcome == OK {
			stored[e.Seq] = true
		}
	}
	for _, e := range q.events[SeamDeliver] {
		stored[e.Seq] = true
		actions[e.Action]++
	}
	unseenAcks := len(q.events[SeamShovel]) > 0 || q.versions[0].AtMostOnce
	return []bound{
		{"stored", c.Stored, len(stored), len(sends) - c.Duplicates, forwarded},
		{"duplicates", c.Duplicates, 0, len(sends) - len(sent), false},
		{"acknowledged", c.Acknowledged, 0, actions[Accept] + actions[Forward], unseenAcks},
		{rejected, c.Discarded[rejected] + c.DeadLettered[rejected], 0, actions[Reject], false},
		q.reported(SeamPurge, purged, c.Discarded[purged], healthy),
		q.reported(SeamRemove, operator, c.Discarded[operator], healthy),
		q.reported(SeamMove, "moved", c.Moved, healthy),
	}
}

// attemptTime is a node's timeout for a request to a queue's leader. After the timeout, the node retries.
const attemptTime = 1500 * time.Millisecond

// reported returns the allowed range of a broker counter, by summing the message counts in the responses to one type of request. There is
// no upper bound if a request did not succeed. Nor is there one if a node may have retried a purge, because the response omits the messages
// purged by earlier attempts.
func (q *seamQueue) reported(request Type, name string, got int, healthy periods) bound {
	b := bound{name: name, got: got}
	for _, e := range q.events[request] {
		b.least += e.Count
		b.most += e.Count
		repeated := e.At-e.Since >= attemptTime || !healthy.cover(e.Since, e.At)
		b.open = b.open || e.Outcome != OK || (request == SeamPurge && repeated)
	}
	return b
}
