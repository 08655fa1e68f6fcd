package leader

import (
	"runtime"
	"sync/atomic"
	"testing"
)

// What a busy time has left of a queue's maps does not stay for the queue's life.
func TestMapsThatWereLargeGiveTheirRoomBack(t *testing.T) {
	const n = 200_000
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	q := &queueRuntime{allAway: new(atomic.Int64), unacked: make(map[uint64]unackedMessage)}
	s := &sub{}
	for seq := range uint64(n) {
		q.addUnacked(seq+1, unackedMessage{s: s})
	}
	for seq := range uint64(n - 10) {
		if _, ok := q.removeUnacked(s, seq+1); !ok {
			t.Fatalf("%d is not held", seq+1)
		}
	}
	for seq := range uint64(10) {
		if !q.isUnacked(n - seq) {
			t.Errorf("%d is not out any more", n-seq)
		}
	}
	q.above = nil // rise and sink see to it
	if kept := int64(heap()) - int64(before); kept > 1<<20 {
		t.Errorf("%d kB are kept for ten messages", kept>>10)
	}
	runtime.KeepAlive(q)
}
