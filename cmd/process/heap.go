package process

import (
	"runtime"
	"runtime/debug"
	"strings"
)

const (
	touchBytes = 256 << 20 // maximum amount of idle heap that releaseHeap reallocates
	touchPiece = 32 << 10  // size of each allocation: takes whole pages, but fits most gaps in the heap
	// basePadding is the most that Go skips to randomize the heap's start address. It counts as idle, but cannot be allocated.
	basePadding = 4 << 20
)

// ReleaseMemory returns unused heap and the resident pages of mapped files to the system.
func ReleaseMemory() {
	releaseMapped()
	releaseHeap()
}

// releaseHeap returns all of the unused heap to the system.
//
// debug.FreeOSMemory alone can leave megabytes unreleased. Go's scavenger searches a 4 MiB chunk only below its starting
// point, marks the chunk as empty, and then skips it until something in it is freed. To clear these marks, releaseHeap
// allocates the idle heap and frees it again. That memory is never written, so it does not become resident.
func releaseHeap() {
	runtime.GC() // an extra collection, because it takes two to empty a sync.Pool
	pieces := make([]strings.Builder, min(usableIdleHeap(), touchBytes)/touchPiece)
	for i := range pieces {
		pieces[i].Grow(touchPiece) // unlike make, Grow does not zero the memory
	}
	runtime.KeepAlive(pieces)
	debug.FreeOSMemory()
}

// usableIdleHeap returns how many bytes can be allocated in touchPiece units without growing the heap. A unit needs four contiguous pages,
// so in the worst case each used page leaves an unusable gap of three pages. Those gaps are subtracted.
func usableIdleHeap() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapIdle - min(m.HeapIdle, basePadding+3*(m.HeapInuse+m.StackInuse))
}
