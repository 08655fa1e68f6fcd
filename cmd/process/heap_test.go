// These tests measure resident memory. The race detector's shadow memory would inflate the results.

//go:build !race

package process

import (
	"os"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
)

// Releasing the heap must not increase resident memory, because operators do it when memory is already low.
func TestReleasingTheHeapDoesNotMakeIdlePagesResident(t *testing.T) {
	const idle = 128 << 20
	runtime.KeepAlive(make([]byte, idle))
	debug.FreeOSMemory()
	faults := func() int64 {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			t.Fatal(err)
		}
		return u.Minflt
	}
	before := faults()
	releaseHeap()
	if touched := (faults() - before) * int64(os.Getpagesize()); touched > idle/2 {
		t.Errorf("%d bytes were touched, with an idle heap of %d", touched, idle)
	}
}

// Growing the heap has a permanent cost, because the Go runtime keeps metadata for every address that the heap has ever used.
func TestReleasingTheHeapDoesNotMakeItLarger(t *testing.T) {
	pages := make([][]byte, 4096)
	for i := range pages {
		pages[i] = make([]byte, 8<<10)
	}
	for i := range pages {
		if i%4 != 0 || i > len(pages)/2 { // leave gaps too small for a large allocation
			pages[i] = nil
		}
	}
	size := func() uint64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapSys
	}
	before := size()
	for range 10 {
		releaseHeap()
	}
	if after := size(); after > before+16<<20 {
		t.Errorf("the heap has grown from %d to %d bytes", before, after)
	}
	runtime.KeepAlive(pages)
}
