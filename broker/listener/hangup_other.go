//go:build !linux

package listener

import "time"

// hungUp always returns false, because these systems lack POLLRDHUP. A disconnected client's waiting requests therefore still run.
func hungUp(uintptr) bool { return false }

// silentFor always returns false, because these systems do not report the time of the last acknowledgement.
func silentFor(uintptr, time.Duration) bool { return false }
