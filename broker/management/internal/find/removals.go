package find

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/internal/broker/removal"
)

// removed is an entry of a node's record of recent removals.
type removed struct {
	Text string `json:"text"`
	At   int64  `json:"at"` // Unix milliseconds
	Node string `json:"node"`
	removal.Cause
	removal.Identity
}

func removedOf(node string, e *removal.Entry, now time.Time) removed {
	return removed{Text: describeRemoval(e, clock(e.Time, now)), At: e.Time.UnixMilli(), Node: node, Cause: e.Cause, Identity: e.Identity}
}

// describeRemoval says in one sentence what happened to a message.
func describeRemoval(e *removal.Entry, at string) string {
	where := subjectOf(&e.Cause)
	switch e.Action {
	case removal.NotRouted:
		return fmt.Sprintf("not routed by %s at %s; no queue matched routing key %q%s", where, at, e.RoutingKey, afterUnroutable[e.Reason])
	case removal.NotStored:
		return fmt.Sprintf("not stored in %s at %s; %s", where, at, phrase(notStored, e.Reason))
	case removal.Moved:
		return fmt.Sprintf("moved out of %s by an operator at %s", where, at)
	}
	event := fmt.Sprintf("removed from %s at %s (%s)", where, at, e.Reason)
	if format, known := removalEvents[e.Reason]; known {
		event = fmt.Sprintf(format, where, at)
	}
	target := subject{Name: e.DeadLetterExchange, Exchange: true}
	switch {
	case e.Action == removal.DeadLettered && e.Outcome != "":
		return fmt.Sprintf("%s; it was dead-lettered to %s and then dropped, because %s", event, target, phrase(dropped, e.Outcome))
	case e.Action == removal.DeadLettered:
		return fmt.Sprintf("%s; it was dead-lettered to %s", event, target)
	case deadLetterReasons[e.Reason]:
		return event + "; the queue has no dead-letter exchange"
	}
	return event
}

// phrase returns the text for a reason. A node with a newer release may send a reason that has none.
func phrase(texts map[string]string, reason string) string {
	if text, ok := texts[reason]; ok {
		return text
	}
	return "the reason was " + reason
}

// removalEvents has a format for each reason of the ledger. Its arguments are the queue and the time.
var removalEvents = map[string]string{
	"expired":         "expired in %s at %s",
	"maxlen":          "dropped by the length limit of %s at %s",
	"rejected":        "rejected by a consumer of %s at %s",
	"delivery_limit":  "exceeded the delivery limit of %s at %s",
	"purged":          "purged from %s at %s",
	"retention":       "removed by the retention limits of the stream %s at %s",
	"operator":        "deleted from %s by an operator at %s",
	"skipped":         "skipped in %s at %s, because it was not meant for the queue's subscriber",
	"corrupt":         "lost from %s at %s, because no replica had an intact copy",
	"forced_recovery": "removed from %s before its forced recovery at %s",
	"queue_deleted":   "discarded when %s was deleted at %s",
}

// deadLetterReasons are the reasons for which a queue with a dead-letter exchange would have dead-lettered the message.
var deadLetterReasons = map[string]bool{"expired": true, "maxlen": true, "rejected": true, "delivery_limit": true}

var afterUnroutable = map[string]string{
	removal.ReasonUnroutable:           ", so it was dropped",
	removal.ReasonReturned:             ", so it was returned to its publisher",
	removal.ReasonUnroutableAfterDelay: " when its delay ended, so it was dropped",
}

var notStored = map[string]string{
	removal.ReasonRefused: "the queue was full and rejected the publish",
	"duplicate":           "it was a duplicate of an earlier message",
	"queue_deleted":       "the queue had been deleted",
}

var dropped = map[string]string{
	"no_target":       "that exchange is missing or has no matching binding",
	"cycle":           "it would have returned to a queue that it had already left",
	"operator":        "an operator deleted it",
	"corrupt":         "no replica had an intact copy",
	"forced_recovery": "its queue went through a forced recovery",
	"queue_deleted":   "its queue was deleted",
}
