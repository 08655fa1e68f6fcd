package policy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/internal/broker/setting"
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
	var names []string
	for _, s := range setting.All() {
		for _, name := range [...]string{s.Key, s.Name()} {
			if allowedKey(name, operator) != nil {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// allowedKey returns the setting of a key, or nil if this kind of policy may not have the key.
func allowedKey(name string, operator bool) *setting.Setting {
	if s := setting.OfPolicyKey(name); s != nil && (!operator || s.Allowed(setting.InOperatorPolicy)) {
		return s
	}
	return nil
}

// CheckLevel rejects a policy if its keys or pattern syntax require a higher cluster level. The policy must already have passed Check.
func CheckLevel(p *Policy, cluster uint64) error {
	for _, name := range slices.Sorted(maps.Keys(p.Definition)) {
		if s := setting.OfPolicyKey(name); s != nil && cluster < s.Level {
			return level.Require("policy key '"+name+"'", s.Level, cluster)
		} else if v := p.Definition[name]; s != nil && cluster < s.LevelOf(v) {
			return level.Require(fmt.Sprintf("the %s %v", name, v), s.LevelOf(v), cluster)
		}
	}
	for _, kind := range [...]string{"fairness_limited", "leak_suspected", "unacked_limit_reached", "unique_jobs_blocked"} {
		if p.Silences(kind) && cluster < level.Sixth {
			return level.Require("silencing the finding "+kind, level.Sixth, cluster)
		}
	}
	if p.Silences("deduplication_shortened") && cluster < level.Seventh {
		return level.Require("silencing the finding deduplication_shortened", level.Seventh, cluster)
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
		s := allowedKey(name, operator)
		if s == nil {
			unknown = append(unknown, fmt.Sprintf("{%s,%s}", BinaryTerm(name), Term(definition[name])))
			continue
		}
		if fault := checkValue(s, definition[name]); fault != "" {
			return fault
		}
	}
	if fault := cmp.Or(checkRetry(definition), checkJobs(definition)); fault != "" {
		return fault
	}
	if unknown != nil {
		return "[" + strings.Join(unknown, ",") + "] are not recognised policy settings"
	}
	return ""
}

// checkValue returns RabbitMQ's error text, or "" if the value is valid.
func checkValue(s *setting.Setting, v any) string {
	values := &s.Policy.Values
	if values.Valid(v) {
		return ""
	}
	if kinds, ok := v.([]any); ok && s.Key == SilenceKey {
		for _, kind := range kinds {
			if !values.HasWord(kind) {
				return Term(kind) + " is not a valid kind of finding for " + SilenceKey + ". Must be one of: " + strings.Join(values.Words, ", ")
			}
		}
	}
	return Term(v) + " is not a valid " + s.Policy.Noun
}

// checkRetry checks that the delayed-retry keys are consistent.
func checkRetry(definition map[string]any) string {
	kind, typed := definition[setting.RetryType.Key].(string)
	least, hasLeast := setting.Whole(definition[setting.RetryMin.Key])
	most, hasMost := setting.Whole(definition[setting.RetryMax.Key])
	switch {
	case typed && kind != "disabled" && !hasLeast:
		return "delayed-retry-min is required when delayed-retry-type is " + kind
	case hasLeast && hasMost && least > most:
		return fmt.Sprintf("delayed-retry-max (%d) must not be smaller than delayed-retry-min (%d)", most, least)
	}
	return ""
}

// checkJobs refuses keys for job queues that another key of the same policy would defeat.
func checkJobs(definition map[string]any) string {
	has := func(s *setting.Setting) bool { return s.InDefinition(definition) != nil }
	switch scope := setting.DeduplicationScope.InDefinition(definition); {
	case has(setting.FairKey) && has(setting.GroupKey):
		return "fair-key cannot be combined with group-key, because message groups choose the next message themselves"
	case setting.IsJobScope(scope) && (has(setting.CacheTTL) || has(setting.CacheSize)):
		return fmt.Sprintf("cache-ttl and cache-size cannot be combined with the deduplication-scope %v, "+
			"under which an ID is taken only while its message is in the queue", scope)
	}
	return ""
}

var retrySettings = setting.Arguments(func(s *setting.Setting) bool { return s.Needs == setting.Retries })

// DelaysRetries reports whether p has a key for delayed retries.
func (p *Policy) DelaysRetries() bool {
	return slices.ContainsFunc(retrySettings, func(s *setting.Setting) bool { return p.Definition[s.Key] != nil })
}

// RetryFault explains why a queue's settings for delayed retries do not work as written. It returns the policy key that is at fault, and the
// end of a sentence that starts with that key. Both are "" if the settings work, are absent or are disabled.
func RetryFault(args map[string]any, user, operator *Policy) (key, fault string) {
	in := inputs(args, user, operator)
	set := slices.IndexFunc(retrySettings, func(s *setting.Setting) bool { return in.Select(s).Source != "" })
	kind := in.Select(setting.RetryType)
	least, hasLeast := setting.Whole(in.Select(setting.RetryMin).Effective())
	most, _ := setting.Whole(in.Select(setting.RetryMax).Effective())
	switch {
	case set < 0 || kind.Value == "disabled":
		return "", ""
	case KindOf(args) == Stream:
		return retrySettings[set].Key, "has no effect on a stream, which never requeues a message"
	case hasLeast && least == 0: // an explicit request for no delay
		return "", ""
	case kind.Effective() == nil:
		return setting.RetryType.Key, "is missing, so retries are not delayed; set it to all, failed or returned"
	case !hasLeast:
		return setting.RetryMin.Key, "is missing, so retries are not delayed; set it to the first delay in milliseconds"
	case most > 0 && most < least:
		return setting.RetryMax.Key, fmt.Sprintf("(%d) is below the minimum delay (%d) and overrides it; raise the maximum or lower the minimum", most, least)
	}
	return "", ""
}
