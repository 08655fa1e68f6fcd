package log

import (
	"runtime"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/testtier"
)

// The cache stays near its memory budget for any entry size, even if some entries are removed.
func TestCacheMemoryMatchesItsBudget(t *testing.T) {
	budget := testtier.Size[int64](4<<20, 16<<20)
	heap := func() int64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, size := range []int{10, 100, 1000, 64 << 10} {
		before := heap()
		c := newCache(budget)
		count := uint64(3 * budget / int64(entryCost+size))
		for i := range count {
			c.add(i%12, false, &raft.Log{Index: i / 12, Data: make([]byte, size)})
			if i%10 == 0 {
				c.remove(i%12, false, i/12, i/12)
			}
		}
		cost := heap() - before
		if cost < budget/2 || cost > budget*5/4 {
			t.Errorf("entries of %d bytes: %d KiB of memory for a cache of %d KiB", size, cost>>10, budget>>10)
		}
		last := count - 2
		if _, ok := c.get(cacheKey{last % 12, last / 12, false}); !ok && last%10 != 0 {
			t.Errorf("entries of %d bytes: the newest is not there", size)
		}
		for i := range count {
			c.remove(i%12, false, i/12, i/12)
		}
		if len(c.slots) > 0 {
			t.Errorf("%d entries are left", len(c.slots))
		}
		runtime.KeepAlive(c)
	}
}

// A cache is emptied if nothing is added between two calls to cache.rest. New entries are then cached as usual.
func TestIdleCacheIsEmptied(t *testing.T) {
	c := newCache(1 << 20)
	held := func(index uint64) bool {
		_, ok := c.get(cacheKey{group: 1, index: index})
		return ok
	}
	const entries = blockSlots + 10
	for round := range uint64(3) {
		first := round*entries + 1
		for i := range uint64(entries) {
			c.add(1, false, &raft.Log{Index: first + i, Data: make([]byte, 10)})
		}
		c.rest()
		if !held(first) || !held(first+entries-1) {
			t.Fatalf("round %d: the newest entry was evicted", round)
		}
		c.rest()
		if held(first) || held(first+entries-1) || c.bytes() != 0 {
			t.Fatalf("round %d: entries are left, of %d bytes", round, c.bytes())
		}
		c.remove(1, false, first, first+entries-1)
	}
}

// A trickle of entries does not fill the cache. Two calls to cache.age evict an entry, even if newer entries keep arriving.
func TestOldEntriesAreEvictedFromActiveCache(t *testing.T) {
	c := newCache(1 << 20)
	const entries = blockSlots + 10
	for round := range uint64(4) {
		first := round*entries + 1
		for i := range uint64(entries) {
			c.add(1, false, &raft.Log{Index: first + i})
		}
		c.age()
		_, older := c.get(cacheKey{group: 1, index: first - 1})
		_, newer := c.get(cacheKey{group: 1, index: first})
		if older || !newer || c.bytes() != entries*entryCost {
			t.Fatalf("round %d: %d bytes are held; of the round before: %t, of this: %t", round, c.bytes(), older, newer)
		}
	}
	c.age()
	if c.bytes() != 0 || c.blocks != nil {
		t.Errorf("at rest %d bytes are held, in %d blocks", c.bytes(), len(c.blocks))
	}
}
