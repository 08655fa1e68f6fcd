package topology

import (
	"slices"

	"github.com/warrenmq/warren/broker/policy"
)

// IsQueueArgument reports whether name is a known queue argument. It deliberately omits the arguments x-cache-ttl and
// x-deduplication-header, because message headers use the same names and only the caller can tell which is meant.
func IsQueueArgument(name string) bool {
	return slices.ContainsFunc(arguments[:], func(a argument) bool { return a.name == name }) ||
		name == policy.MessageDeduplication || name == policy.CacheSize || slices.Contains(ControlArguments(), name)
}

// QueueArguments lists the queue arguments that Warren shares with RabbitMQ.
func QueueArguments() []string { return slices.Clone(knownArguments[:]) }
