package node

import (
	"os"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
)

// Who is short of memory may give the order: it must not cost what it is to give back.
func TestReleasingTheHeapDoesNotTouchIt(t *testing.T) {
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
