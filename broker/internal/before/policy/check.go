package policy

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/pattern"
)

// MaxPatternBytes bounds a pattern, as in RabbitMQ.
const MaxPatternBytes = 1024

// Check validates a policy or operator policy as RabbitMQ does, with the same error texts.
func Check(p *Policy, operator bool) error {
	var faults []string
	for _, fault := range [...]string{checkDefinition(p.Definition, operator), checkApplyTo(p.ApplyTo), checkPattern(p.Pattern)} {
		if fault != "" {
			faults = append(faults, fault+"\n")
		}
	}
	if faults == nil {
		return nil
	}
	return fault("Validation failed\n\n" + strings.Join(faults, ""))
}

// Keys returns the sorted keys that a policy or an operator policy may have.
func Keys(operator bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(keys)), func(name string) bool { return operator && !keys[name].operator })
}

// CheckLevel rejects a policy if its keys or pattern syntax require a higher cluster level. The policy must already have passed Check.
func CheckLevel(p *Policy, cluster uint64) error {
	for _, name := range slices.Sorted(maps.Keys(p.Definition)) {
		if err := level.Require("policy key '"+name+"'", keys[name].level, cluster); err != nil {
			return err
		}
	}
	if _, err := compileAt(cluster, p.Pattern); err != nil {
		return level.Require("pattern '"+p.Pattern+"'", level.Second, cluster)
	}
	return nil
}

// fault is an error with RabbitMQ's exact text, including capitalization and newlines.
type fault string

func (f fault) Error() string { return string(f) }

func checkPattern(p string) string {
	if len(p) > MaxPatternBytes {
		return fmt.Sprintf("pattern must not exceed %d bytes", MaxPatternBytes)
	}
	var fault *pattern.Error
	if _, err := pattern.Compile(p); errors.As(err, &fault) {
		return "pattern should be regular expression but is invalid: " + fault.Term()
	}
	return ""
}

func checkApplyTo(a ApplyTo) string {
	switch a {
	case "", All, Queues, ClassicQueues, QuorumQueues, Streams, Exchanges:
		return ""
	}
	return fmt.Sprintf("apply-to '%s' unrecognised; should be one of: 'queues', 'classic_queues', "+
		" 'quorum_queues', 'streams', 'exchanges', or 'all'", a)
}

// checkDefinition returns the error text for an invalid policy definition, or "". Invalid values take precedence over unknown keys.
func checkDefinition(definition map[string]any, operator bool) string {
	if len(definition) == 0 {
		return "no policy provided"
	}
	var unknown []string
	for _, name := range slices.Sorted(maps.Keys(definition)) {
		k, ok := keys[name]
		if !ok || (operator && !k.operator) {
			unknown = append(unknown, fmt.Sprintf("{%s,%s}", BinaryTerm(name), Term(definition[name])))
			continue
		}
		if k.check == nil {
			continue
		}
		if fault := k.check(definition[name]); fault != "" {
			return fault
		}
	}
	if fault := checkRetry(definition); fault != "" {
		return fault
	}
	if unknown != nil {
		return "[" + strings.Join(unknown, ",") + "] are not recognised policy settings"
	}
	return ""
}

// checkRetry checks that the delayed-retry keys are consistent.
func checkRetry(definition map[string]any) string {
	kind, typed := definition["delayed-retry-type"].(string)
	least, hasLeast := whole(definition["delayed-retry-min"])
	most, hasMost := whole(definition["delayed-retry-max"])
	switch {
	case typed && kind != "disabled" && !hasLeast:
		return "delayed-retry-min is required when delayed-retry-type is " + kind
	case hasLeast && hasMost && least > most:
		return fmt.Sprintf("delayed-retry-max (%d) must not be smaller than delayed-retry-min (%d)", most, least)
	}
	return ""
}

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
