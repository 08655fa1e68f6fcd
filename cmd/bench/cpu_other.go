//go:build !unix

package bench

import "time"

// cpuTime returns 0, which means that the CPU time is unknown.
func cpuTime() time.Duration { return 0 }
