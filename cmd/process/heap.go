package process

import (
	"runtime"
	"runtime/debug"
	"strings"
)

const (
	touchBytes = 256 << 20 // maximum amount of idle heap to allocate again
	touchPiece = 32 << 10  // gets pages of its own, and fits into most gaps between used pages
)

// ReleaseMemory returns unused heap and the resident pages of mapped files to the system.
func ReleaseMemory() {
	releaseMapped()
	releaseHeap()
}

// releaseHeap returns all of the unused heap to the system.
//
// debug.FreeOSMemory alone may keep megabytes. It skips each chunk of 4 MiB that Go's scavenger has marked as empty,
// until something in it is freed; and the scavenger searches a chunk only below its starting point.
// So the idle heap is allocated once and freed again. It is not written to, and does not become resident.
func releaseHeap() {
	runtime.GC() // the contents of a sync.Pool survive one collection
	pieces := make([]strings.Builder, min(usableIdleHeap(), touchBytes)/touchPiece)
	for i := range pieces {
		pieces[i].Grow(touchPiece) // unlike make, Grow does not zero the memory
	}
	runtime.KeepAlive(pieces)
	debug.FreeOSMemory()
}

// usableIdleHeap is how many bytes of pieces fit into the idle heap without growing it. Next to each
// used page there may be a gap of three pages, which is too small for a piece.
func usableIdleHeap() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapIdle - min(m.HeapIdle, 3*(m.HeapInuse+m.StackInuse))
}
