package direct

import (
	"runtime"
	"testing"
)

// Each HTTP request that publishes or gets messages opens its own client, so clients must not leak.
func TestClosedClientsDoNotLeak(t *testing.T) {
	r := newRig(t)
	heap := func() int64 {
		runtime.GC()
		runtime.GC() // a second cycle frees objects with finalizers
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	come := func(clients int) {
		for range clients {
			c := r.open(t, r.guest)
			if m, ok, err := c.Get("q", false); ok || err != nil {
				t.Fatal(m, err)
			}
			c.Close()
		}
	}
	come(100)
	before := heap()
	come(8000)
	if each := (heap() - before) / 8000; each > 4000 { // allow 4,000 bytes per client, because stopped timers are freed lazily
		t.Errorf("%d bytes are left of each client", each)
	}
}
