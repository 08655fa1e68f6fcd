package policy

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// GroupKeyArgument enables message groups. It is also a policy key, with an optional "x-" prefix.
const GroupKeyArgument = "x-group-key"

// GroupKeyValues describes the valid values, for an error message.
const GroupKeyValues = setting.GroupKeyValues

// ParseGroupKey parses a value of x-group-key. It returns "" if the value is invalid.
func ParseGroupKey(v any) queue.GroupKey {
	if text, _ := v.(string); queue.GroupKey(text).Valid() {
		return queue.GroupKey(text)
	}
	return ""
}
