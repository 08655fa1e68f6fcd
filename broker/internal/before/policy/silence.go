package policy

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
)

// SilenceKey is the policy key that lists the kinds of findings that warrenctl doctor does not count for a queue or an exchange.
const SilenceKey = "silence-findings"

// silenceable lists the kinds of findings that can name a queue or an exchange. The meta group's state machine validates policies, so a
// new kind needs a new level.
var silenceable = []string{
	"clients_refused", "consumer_rejecting", "consumers_not_acknowledging", "dead_letter_loop", "dead_letter_target_missing",
	"dead_letters_accumulating", "dead_letters_pending", "deliveries_stalled", "link_failing", "messages_discarded", "messages_skipped",
	"no_consumers", "publishes_refused", "queue_growing", "queue_paused", "redelivery_loop", "stream_copy_unfinished", "unroutable_messages",
}

var silenceKey = key{operator: true, level: level.Fifth, check: func(v any) string {
	kinds, ok := v.([]any)
	if !ok || len(kinds) == 0 {
		return notValid(v, SilenceKey+` value. Must be a list of kinds of findings, such as ["no_consumers"]`)
	}
	for _, kind := range kinds {
		if name, _ := kind.(string); !slices.Contains(silenceable, name) {
			return notValid(kind, "kind of finding for "+SilenceKey+". Must be one of: "+strings.Join(silenceable, ", "))
		}
	}
	return ""
}}

// Silences reports whether the policy silences a kind of finding. p may be nil.
func (p *Policy) Silences(kind string) bool {
	kinds, _ := definition(p)[SilenceKey].([]any)
	return slices.ContainsFunc(kinds, func(v any) bool { return v == kind })
}

// joinLists merges two lists of strings, so that a policy and an operator policy both take effect.
func joinLists(a, b sourced) sourced {
	first, _ := a.value.([]any)
	second, _ := b.value.([]any)
	joined := slices.Clone(first)
	for _, v := range second {
		if !slices.Contains(first, v) {
			joined = append(joined, v)
		}
	}
	return sourced{joined, b.source}
}
