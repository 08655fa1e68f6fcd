package main

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// setGCLimit sets Go's memory limit below the node's memory target, so that uncollected garbage does not raise the memory alarm.
// The target is the watermark plus an allowance for messages in flight. GOMEMLIMIT, if set, takes precedence.
func setGCLimit(target uint64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(garbageLimit(target))
	}
}

// garbageFloor is the minimum Go memory limit. Operators set tiny watermarks to test the alarm, and without a floor
// the process would then spend all its time collecting garbage.
const garbageFloor = 64 << 20

// minHeadroom is the minimum gap between Go's memory limit and the memory watermark. It covers the executable's resident pages, which count
// only toward the watermark. With a smaller gap, uncollected garbage could raise the memory alarm on a small node.
const minHeadroom = 48 << 20

// garbageLimit returns the Go memory limit: the watermark minus headroom for memory outside the Go runtime. The headroom is 10% of the
// watermark or minHeadroom, whichever is larger.
func garbageLimit(watermark uint64) int64 {
	headroom := min(max(watermark/10, minHeadroom), watermark)
	return int64(min(max(watermark-headroom, garbageFloor), math.MaxInt64))
}

const (
	spareEvery = 10 * time.Second // interval between heap checks
	spareLeast = 16 << 20         // release memory only if at least this many bytes are garbage or free
	spareShare = 8                // release memory only if garbage and free memory amount to at least 1/8 of the live heap
	calmShare  = 4                // release memory only if allocations since the last check are at most 1/4 of the garbage and free memory
)

// heap holds the Go runtime's memory statistics, in bytes.
type heap struct {
	live      uint64 // bytes in use at the last collection
	spare     uint64 // bytes of garbage, plus free bytes not yet returned to the operating system
	allocated uint64 // total bytes allocated since the process started
}

// releaseIdleMemory returns unused memory to the operating system after busy periods, until ctx ends. Without it, Go would retain about
// twice the size of the live heap.
func releaseIdleMemory(ctx context.Context) {
	tick := time.Tick(spareEvery)
	for last := readHeap(); wait.On(ctx, tick); {
		now := readHeap()
		if now.worth(now.allocated - last.allocated) {
			debug.FreeOSMemory()
		}
		last = now
	}
}

// worth reports whether there is enough unused memory to release, and whether the process has allocated little since the last check.
func (h heap) worth(allocated uint64) bool {
	return h.spare >= max(spareLeast, h.live/spareShare) && allocated <= h.spare/calmShare
}

func readHeap() heap {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(samples)
	live, objects, free, allocated := samples[0].Value.Uint64(), samples[1].Value.Uint64(), samples[2].Value.Uint64(), samples[3].Value.Uint64()
	return heap{live: live, spare: free + objects - min(live, objects), allocated: allocated}
}
