//go:build !linux

package listener

// hungUp always returns false, because these systems lack POLLRDHUP. A disconnected client's waiting requests therefore still run.
func hungUp(uintptr) bool { return false }
