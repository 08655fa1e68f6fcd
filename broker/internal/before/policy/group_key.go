package policy

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// GroupKeyArgument enables message groups. It is also a policy key, with an optional "x-" prefix.
const GroupKeyArgument = "x-group-key"

const groupKey = "group-key"

var groupKeyKey = key{operator: true, noStream: true, level: level.Third, check: func(v any) string {
	if ParseGroupKey(v) == "" {
		return notValid(v, "group key. Must be "+GroupKeyValues)
	}
	return ""
}}

// GroupKeyValues describes the valid values, for an error message.
const GroupKeyValues = "header:NAME, routing-key, correlation-id or group-id"

// ParseGroupKey parses a value of x-group-key. It returns "" if the value is invalid.
func ParseGroupKey(v any) queue.GroupKey {
	if text, _ := v.(string); queue.GroupKey(text).Valid() {
		return queue.GroupKey(text)
	}
	return ""
}

// groupKey returns the effective group key. The argument overrides policies, because the declaring application relies on the
// resulting message order. An invalid argument, possibly stored at an earlier level, is treated as unset.
func (o origin) groupKey() sourced {
	for _, s := range [...]sourced{
		{o.args[GroupKeyArgument], Argument},
		{definition(o.operator)[groupKey], OperatorPolicy},
		{definition(o.operator)[GroupKeyArgument], OperatorPolicy},
		{definition(o.user)[groupKey], UserPolicy},
		{definition(o.user)[GroupKeyArgument], UserPolicy},
	} {
		if ParseGroupKey(s.value) != "" {
			return s
		}
	}
	return sourced{}
}
