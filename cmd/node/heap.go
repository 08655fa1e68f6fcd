package node

import (
	"runtime"
	"runtime/debug"
	"strings"
)

const (
	touchBytes = 256 << 20 // of the idle heap at most, from its beginning
	touchPiece = 32 << 10  // has pages of its own, and fits between most that are in use
)

// releaseHeap gives all of the heap that is not in use back to the system.
//
// debug.FreeOSMemory alone may keep megabytes. It skips each chunk of 4 MiB that Go's scavenger has called empty,
// until something in it is freed; and the scavenger looks at no more of a chunk than lies below where it began.
// So the idle heap is allocated once and freed again. It is not written to, and does not become resident.
func releaseHeap() {
	runtime.GC() // what a sync.Pool keeps outlives one collection
	pieces := make([]strings.Builder, min(roomyHeap(), touchBytes)/touchPiece)
	for i := range pieces {
		pieces[i].Grow(touchPiece) // unlike make, it clears nothing
	}
	runtime.KeepAlive(pieces)
	debug.FreeOSMemory()
}

// roomyHeap is how many bytes of pieces surely fit into the idle heap, which must not grow by them: beside
// each page in use there may be a gap of three, too small for one.
func roomyHeap() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapIdle - min(m.HeapIdle, 3*(m.HeapInuse+m.StackInuse))
}
