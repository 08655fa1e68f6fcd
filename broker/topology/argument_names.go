package topology

import "slices"

// IsQueueArgument reports whether the broker knows a queue argument of this name.
func IsQueueArgument(name string) bool {
	return slices.ContainsFunc(arguments[:], func(a argument) bool { return a.name == name })
}
