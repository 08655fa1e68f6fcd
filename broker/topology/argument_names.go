package topology

import (
	"slices"

	"github.com/warrenmq/warren/broker/policy"
)

// IsQueueArgument reports whether the broker knows a queue argument of this name. It excludes x-cache-ttl and
// x-deduplication-header, which are also message headers.
func IsQueueArgument(name string) bool {
	return slices.ContainsFunc(arguments[:], func(a argument) bool { return a.name == name }) ||
		name == policy.MessageDeduplication || name == policy.CacheSize
}
