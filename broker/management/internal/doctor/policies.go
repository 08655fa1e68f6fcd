package doctor

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/policy"
)

var (
	lengthKeys = []string{"max-length", "max-length-bytes", "overflow"}

	// helpfulKeys lists the policy keys that can prevent a finding, by its kind, or by its kind and cause.
	helpfulKeys = map[string][]string{
		"messages_discarded:rejected":       {"dead-letter-exchange"},
		"messages_discarded:expired":        {"dead-letter-exchange", "message-ttl"},
		"messages_discarded:maxlen":         append([]string{"dead-letter-exchange"}, lengthKeys...),
		"messages_discarded:delivery_limit": {"dead-letter-exchange", "delivery-limit"},
		"messages_skipped:retention":        {"max-age", "max-length-bytes"},
		"publishes_refused:queue_full":      lengthKeys,
		"clients_refused:ack_timeout":       {"consumer-timeout"},
		"consumers_not_acknowledging":       {"consumer-timeout"},
		"dead_letter_target_missing":        {"dead-letter-exchange", "dead-letter-routing-key"},
		"redelivery_loop":                   {"delivery-limit", "delayed-retry-type"},
		"unacked_limit_reached":             {"max-unacked"},
		"unroutable_messages":               {"alternate-exchange"},
		"no_consumers":                      {"message-ttl", "expires", "federation-upstream", "federation-upstream-set"},
	}
)

// explainByPolicies names a policy that could have prevented or silenced the finding, if another policy did not override it.
func (f *Facts) explainByPolicies(x *Finding) {
	if f.Policies == nil {
		return
	}
	for _, operator := range [...]bool{false, true} {
		matching, noun := f.Policies(x, operator), "Policy"
		if operator {
			noun = "Operator policy"
		}
		for i := 1; i < len(matching); i++ {
			effective, overridden := matching[0], matching[i]
			if keys := lostKeys(x, effective, overridden); len(keys) > 0 {
				x.Evidence = append(slices.Clip(x.Evidence), fmt.Sprintf(
					"%s %q (priority %d) sets %s, but has no effect here, because policy %q (priority %d) applies instead.",
					noun, overridden.Name, overridden.Priority, list(keys), effective.Name, effective.Priority))
				x.Remedy = fmt.Sprintf("Policies are merged only with \"inherit\": true. If policy %q is meant to apply, raise its priority, or copy its keys to policy %q. Otherwise: %s",
					overridden.Name, effective.Name, x.Remedy)
				return
			}
		}
	}
}

// lostKeys returns the keys that matter to a finding, and that the effective policy lacks or sets to another value.
func lostKeys(x *Finding, effective, overridden *policy.Policy) (keys []string) {
	for _, key := range slices.Concat(helpfulKeys[x.Kind], helpfulKeys[x.Kind+":"+x.Cause]) {
		if v, set := overridden.Definition[key]; set && fmt.Sprint(v) != fmt.Sprint(effective.Definition[key]) {
			keys = append(keys, key)
		}
	}
	if overridden.Silences(x.Kind) && !effective.Silences(x.Kind) {
		keys = append(keys, policy.SilenceKey)
	}
	return keys
}
