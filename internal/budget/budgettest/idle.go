package budgettest

import (
	"runtime"
	"testing"
	"time"
)

// CheckIdleConnections fails the test if connections keep memory after large messages and one second of silence. The function
// connect opens a connection, and returns a function that exchanges messages of the given size on it. CheckIdleConnections
// must run in a synctest bubble.
func CheckIdleConnections(t *testing.T, size int, connect func() (exchange func(size int))) {
	t.Helper()
	const connections, limit = 4, 16 << 10
	var exchanges [connections]func(int)
	for i := range exchanges {
		exchanges[i] = connect()
	}
	exchangeAll := func(size int) {
		for _, exchange := range exchanges {
			exchange(size)
		}
		time.Sleep(time.Second)
	}
	exchangeAll(10)
	before := liveHeap()
	exchangeAll(size)
	kept := (liveHeap() - before) / connections
	t.Logf("each idle connection keeps %d more bytes", kept)
	if kept > limit {
		t.Errorf("want at most %d bytes", limit)
	}
	exchangeAll(size) // The connections must still work.
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // A sync.Pool is empty only after the second collection.
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
