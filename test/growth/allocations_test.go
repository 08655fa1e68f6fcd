//go:build system

package growth

import (
	"runtime"
	"strings"
	"time"
)

// allocated returns the bytes that the process allocates during run.
func allocated(run func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// awaitQuiet waits for a pause in the background work. It gives up after a while, because a pause only makes a low count more likely.
func awaitQuiet() {
	const quietBytes, attempts = 8 << 10, 50
	for range attempts {
		if allocated(func() { time.Sleep(10 * time.Millisecond) }) <= quietBytes {
			return
		}
	}
}

// allocatedByHandlers is like allocated, but counts only the allocations below a handler of the HTTP API.
func allocatedByHandlers(run func()) uint64 {
	before, rate := profiledInHandlers(), runtime.MemProfileRate
	runtime.MemProfileRate = 1
	run()
	runtime.MemProfileRate = rate
	return profiledInHandlers() - before
}

func profiledInHandlers() (bytes uint64) {
	runtime.GC() // publishes the profile
	var records []runtime.MemProfileRecord
	n, complete := runtime.MemProfile(nil, true)
	for !complete {
		records = make([]runtime.MemProfileRecord, 2*n)
		n, complete = runtime.MemProfile(records, true)
	}
	for _, r := range records[:n] {
		for frames, more := runtime.CallersFrames(r.Stack()), true; more; {
			var frame runtime.Frame
			if frame, more = frames.Next(); strings.Contains(frame.Function, "/broker/management") {
				bytes += uint64(r.AllocBytes)
				break
			}
		}
	}
	return bytes
}
