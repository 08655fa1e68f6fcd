package topology

import (
	"slices"

	"github.com/warrenmq/warren/broker/policy"
)

// IsQueueArgument reports whether name is a known queue argument. It returns false for x-cache-ttl and x-deduplication-header. These names
// are also message headers, so the caller must decide from the context which is meant.
func IsQueueArgument(name string) bool {
	return slices.ContainsFunc(arguments[:], func(a argument) bool { return a.name == name }) ||
		name == policy.MessageDeduplication || name == policy.CacheSize
}
