package main

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// setGCLimit makes Go collect garbage before the memory watermark is reached, so that only live memory raises the alarm.
// GOMEMLIMIT, if set, takes precedence.
func setGCLimit(watermark uint64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(garbageLimit(watermark))
	}
}

// garbageFloor is kept even under a watermark that is set lower, as operators do
// to try the alarm: a process that only collects would do nothing else.
const garbageFloor = 64 << 20

// minHeadroom covers the resident pages of the executable, which count toward the watermark but not toward Go's
// memory limit. With less, garbage alone raises the alarm on a small node.
const minHeadroom = 48 << 20

// garbageLimit leaves a tenth of the watermark, and at least minHeadroom, for what the limit does not count.
func garbageLimit(watermark uint64) int64 {
	headroom := min(max(watermark/10, minHeadroom), watermark)
	return int64(min(max(watermark-headroom, garbageFloor), math.MaxInt64))
}

const (
	spareEvery = 10 * time.Second // looks at the heap
	spareLeast = 16 << 20         // bytes that are worth a collection
	spareShare = 8                // as is this part of a larger heap
	calmShare  = 4                // what is allocated between two looks is less than this part of the spare memory: it is not needed soon
)

// heap is what Go says of its memory, in bytes.
type heap struct {
	live      uint64 // in use at the last collection
	spare     uint64 // garbage, and what is free and not given back
	allocated uint64 // since the start
}

// releaseIdleMemory returns memory left over from a busy period to the system, until ctx ends. Otherwise Go keeps as much
// spare memory as it has in use.
func releaseIdleMemory(ctx context.Context) {
	tick := time.NewTicker(spareEvery)
	defer tick.Stop()
	for last := readHeap(); ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := readHeap()
		if now.worth(now.allocated - last.allocated) {
			debug.FreeOSMemory()
		}
		last = now
	}
}

// worth tells whether the spare memory is much, and not needed soon by who allocates so many bytes between two looks.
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
