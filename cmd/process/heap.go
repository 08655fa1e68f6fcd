package process

import (
	"runtime"
	"runtime/debug"
	"strings"
)

const (
	touchBytes = 256 << 20 // maximum amount of idle heap that releaseHeap allocates and frees again
	touchPiece = 32 << 10  // allocation size: a multiple of the page size, and small enough for most gaps in the heap
	// basePadding is the maximum padding that Go adds to randomize the heap's start address. The padding counts as idle heap, but cannot be
	// allocated.
	basePadding = 4 << 20
)

// ReleaseMemory returns memory to the operating system: the unused heap and the resident pages of mapped files.
func ReleaseMemory() {
	releaseMapped()
	releaseHeap()
}

// releaseHeap returns all of the unused heap to the system.
//
// debug.FreeOSMemory alone can leave megabytes unreleased. Go's scavenger may start in the middle of a 4 MiB chunk and search only
// downward. It then marks the whole chunk as done, although free pages remain above its starting point. Only freeing memory in the chunk
// clears the mark, so releaseHeap allocates the idle heap and frees it again. That memory is never written, so it does not become resident.
func releaseHeap() {
	runtime.GC() // emptying a sync.Pool takes two collections, so run an extra one
	pieces := make([]strings.Builder, min(usableIdleHeap(), touchBytes)/touchPiece)
	for i := range pieces {
		pieces[i].Grow(touchPiece) // unlike make, Grow does not zero the memory
	}
	runtime.KeepAlive(pieces)
	debug.FreeOSMemory()
}

// usableIdleHeap returns how many bytes can be allocated in pieces of size touchPiece without growing the heap. A piece needs four
// contiguous pages, so the estimate assumes the worst fragmentation: three unusable free pages next to each used page.
func usableIdleHeap() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapIdle - min(m.HeapIdle, basePadding+3*(m.HeapInuse+m.StackInuse))
}
