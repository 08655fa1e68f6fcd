package topology

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
)

// HasLegacyArguments reports whether the queue was declared below level 3 with an argument that only level 3 validates and interprets. To
// re-create such a queue unchanged, set DeclareQueue.Legacy. A normal declaration would enable deduplication or fail validation.
//
// It also reports ignored control arguments, unless setting Legacy would turn off the queue's deduplication.
func (q *Queue) HasLegacyArguments() bool {
	_, deduplicates := q.Arguments[policy.MessageDeduplication]
	_, groups := q.Arguments[policy.GroupKeyArgument]
	if len(q.IgnoredControls(q.Arguments)) > 0 && !deduplicates {
		return true
	}
	return !q.sinceLevel3 && (deduplicates || groups)
}

// HasLegacyArguments reports whether the exchange was declared with x-message-deduplication below level 3, where that argument was ignored.
// To re-create such an exchange unchanged, set DeclareExchange.Legacy.
func (x *Exchange) HasLegacyArguments() bool {
	_, deduplicates := x.Arguments[policy.MessageDeduplication]
	return !x.sinceLevel3 && deduplicates
}

// declarationLevel returns the cluster level used to interpret the arguments of a new queue or exchange.
func (t *Topology) declarationLevel(legacy bool) uint64 {
	if legacy && t.level >= level.Fourth {
		return level.Second
	}
	return t.level
}

// trailingFlag appends an optional flag to a command. An unset flag is omitted, so that older nodes can decode the command.
func (w *writer) trailingFlag(set bool) {
	if set {
		w.bool(true)
	}
}

func (r *reader) trailingFlag() bool {
	if r.in.Len() == 0 {
		return false
	}
	if !r.bool() {
		r.fail("trailing flag is not set")
	}
	return true
}
