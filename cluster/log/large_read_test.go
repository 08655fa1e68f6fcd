package log_test

import (
	"runtime"
	"testing"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

// A slow read of a large entry does not count as a disk stall.
func TestLargeReadReportsProgress(t *testing.T) {
	r := start(t, memfs.New(1), "log", log.Config{SegmentBytes: 1 << 20, CacheBytes: 1})
	store(t, r.Log, 1, entries(1, 1, 1, 1, 13<<20))
	store(t, r.Log, 1, entries(1, 2, 2, 1, 100)) // evicts the large entry from the cache
	runtime.GC()                                 // frees its data, which readers would otherwise share
	before, _ := r.ReadProgress()
	payload, fromDisk, err := r.Group(1).Payload(1)
	if err != nil || !fromDisk || len(payload) != 13<<20 {
		t.Fatalf("%d bytes, from disk: %v, %v", len(payload), fromDisk, err)
	}
	if after, pending := r.ReadProgress(); after-before < 4 || pending {
		t.Errorf("progress was reported %d times for 13 MiB; pending: %v", after-before, pending)
	}
}
