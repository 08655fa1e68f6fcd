package doctor

import (
	"fmt"
	"maps"
	"slices"
)

// noTarget is the ledger's outcome for a dead letter that reached no queue.
const noTarget = "no_target"

// MissingTarget is a queue whose dead-letter settings name something that does not exist.
type MissingTarget struct {
	VHost, Queue string
	Target       string // such as `exchange "dlx"`
}

// missingTargets reports the queues whose dead letters would be lost, or were lost, for lack of a target.
func missingTargets(targets []MissingTarget, queues []Queue) (found []Finding) {
	listed := make(map[[2]string]int)
	add := func(q *Queue, evidence string) {
		key := [2]string{q.VHost, q.Name}
		if i, ok := listed[key]; ok {
			found[i].Evidence = append(found[i].Evidence, evidence)
			return
		}
		listed[key] = len(found)
		found = append(found, q.finding("dead_letter_target_missing", "has no target for its dead letters",
			"Declare the dead-letter exchange and bind a queue to it, or correct the queue's policy. warrenctl explain_route tests the route.", evidence))
	}
	for _, t := range targets {
		add(&Queue{VHost: t.VHost, Name: t.Queue}, "Its dead-letter "+t.Target+" does not exist.")
	}
	for _, q := range queues {
		if n := q.LostLetters[noTarget]; n > 0 {
			add(&Queue{VHost: q.VHost, Name: q.Name}, fmt.Sprintf("In the last %d s, it dropped %s that reached no queue.", Window, count(n, "dead letter")))
		}
	}
	return found
}

var discardRemedies = map[string]string{
	"expired":        "Consume faster, raise the message TTL, or set a dead-letter exchange.",
	"maxlen":         "Consume faster, raise the length limit, or set a dead-letter exchange. Publishers that use confirms can also handle overflow reject-publish.",
	"rejected":       "Find out why the consumers reject messages, and set a dead-letter exchange to keep them.",
	"delivery_limit": "Fix the consumer that fails on these messages, and set a dead-letter exchange to keep them.",
	"cycle":          "Change the dead-letter routes, so that they do not lead back to this queue.",
}

// discards returns one finding for each reason for which the queue has recently lost messages.
func (q *Queue) discards() (found []Finding) {
	all := make(map[string]uint64)
	maps.Copy(all, q.Discarded)
	for outcome, n := range q.LostLetters {
		all[outcome] += n
	}
	delete(all, noTarget) // see missingTargets
	for _, reason := range slices.Sorted(maps.Keys(all)) {
		remedy, known := discardRemedies[reason]
		if !known {
			remedy = "Check the nodes' logs and disks."
		}
		f := q.finding("messages_discarded", "discards messages ("+reason+")", remedy+" To trace one message, use warrenctl find_message.",
			fmt.Sprintf("In the last %d s, it discarded %s for the reason %q.", Window, count(all[reason], "message"), reason))
		f.Cause = reason
		found = append(found, f)
	}
	return found
}
