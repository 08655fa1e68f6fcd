//go:build !linux

package listener

// hungUp cannot tell on these systems, which lack POLLRDHUP. The requests of a client that has gone are then carried out.
func hungUp(uintptr) bool { return false }
