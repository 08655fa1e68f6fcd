package policy

import "fmt"

const (
	retryTypeKey = "delayed-retry-type"
	retryMinKey  = "delayed-retry-min"
	retryMaxKey  = "delayed-retry-max"
)

var retryKeys = [...]string{retryTypeKey, retryMinKey, retryMaxKey, retryMultiplier.Key, retryJitter.Key}

// DelaysRetries reports whether p has a key for delayed retries.
func (p *Policy) DelaysRetries() bool {
	for _, name := range retryKeys {
		if p.Definition[name] != nil {
			return true
		}
	}
	return false
}

// RetryFault explains why a queue's settings for delayed retries do not work as written. It returns the policy key that is at fault, and the
// end of a sentence that starts with that key. Both are "" if the settings work, are absent or are disabled.
func RetryFault(args map[string]any, user, operator *Policy) (key, fault string) {
	o := origin{args, user, operator}
	value := func(name string) sourced { return o.value(name, "x-"+name, resolves[name]) }
	kind, set := value(retryTypeKey).value, ""
	for _, name := range retryKeys {
		if set == "" && (o.policy(name).value != nil || args["x-"+name] != nil) {
			set = name
		}
	}
	least, most := limit(value(retryMinKey)), limit(value(retryMaxKey))
	switch {
	case set == "" || kind == "disabled":
		return "", ""
	case KindOf(args) == Stream:
		return set, "has no effect on a stream, which never requeues a message"
	case least.Set && least.N == 0: // an explicit request for no delay
		return "", ""
	case kind != "all" && kind != "failed" && kind != "returned":
		return retryTypeKey, "is missing, so retries are not delayed; set it to all, failed or returned"
	case !least.Set:
		return retryMinKey, "is missing, so retries are not delayed; set it to the first delay in milliseconds"
	case most.N > 0 && most.N < least.N:
		return retryMaxKey, fmt.Sprintf("(%d) is below the minimum delay (%d) and overrides it; raise the maximum or lower the minimum", most.N, least.N)
	}
	return "", ""
}
