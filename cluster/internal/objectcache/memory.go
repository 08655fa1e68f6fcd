package objectcache

import (
	"math/bits"
	"sync"
	"time"
)

const (
	// The cache takes an eighth of the memory budget, and a quarter of the part that others leave free, within these limits.
	minLimit = 1 << 20
	maxLimit = 64 << 20

	// An extent is between these sizes, unless the file ends or the extent is one larger block. Both are powers of two.
	minExtent = 64 << 10
	maxExtent = 4 << 20

	// claimTime is how long a fetched extent is kept for the reader that has asked for it. It is less than stallTime, so that an abandoned
	// extent does not make the store look slow.
	claimTime = 1500 * time.Millisecond
	// idleTime is how long the cache keeps an extent that no reader wants.
	idleTime      = 10 * time.Second
	sweepInterval = 500 * time.Millisecond
)

// limit returns the number of bytes that extents may reserve now.
func (c *Cache) limit() int64 {
	if c.memory == nil {
		return maxLimit
	}
	status := c.memory.Status()
	free := status.Limit + c.bytes
	for _, use := range status.Uses {
		free -= use.Bytes
	}
	return max(min(status.Limit/8, free/4, maxLimit), minLimit)
}

func (c *Cache) charge(bytes int64) {
	c.bytes += bytes
	c.account.Charge(bytes)
}

// isEvictable reports whether an extent may make room for one that a reader is waiting for.
func (c *Cache) isEvictable(e *extent) bool {
	return e.state == ready && (e.used || !e.reached || time.Since(e.progressAt) >= claimTime)
}

func isFinished(e *extent) bool { return e.state == ready && e.finished }

// makeRoom evicts extents until at most target bytes are reserved, and reports whether it has succeeded. It begins with the finished
// ones. If that is not enough, it evicts those that the function accepts, which may be nil.
func (c *Cache) makeRoom(target int64, evictable func(*extent) bool) bool {
	for _, selected := range [...]func(*extent) bool{isFinished, evictable} {
		for place := c.recent.Back(); selected != nil && place != nil && c.reserved > target; {
			e := place.Value.(*extent)
			place = place.Prev()
			if e.reserved > 0 && selected(e) {
				c.drop(e)
			}
		}
	}
	return c.reserved <= target
}

// admitOversized lets one extent at a time exceed the limit, as the budget lets one message at a time overdraw it.
func (c *Cache) admitOversized(e *extent) bool {
	if other := c.oversized; other != nil {
		if !c.isEvictable(other) {
			return false
		}
		c.drop(other)
	}
	c.oversized = e
	return true
}

// free releases the memory of an extent.
func (c *Cache) free(e *extent) {
	c.finish(e)
	c.reserved -= e.reserved
	if c.oversized == e {
		c.oversized = nil
	}
	if e.data != nil {
		c.charge(-int64(cap(e.data)))
		if e.copying == 0 {
			recycle(e.data)
		}
	}
	e.data, e.reserved = nil, 0
}

// sweep frees idle extents, follows the budget, and starts the fetches that have waited for a claim to expire.
func (c *Cache) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for place := c.recent.Back(); place != nil; {
		e := place.Value.(*extent)
		place = place.Prev()
		idle := time.Since(e.wantedAt)
		if (idle >= idleTime && e.state != fetching) || (idle >= claimTime && e == c.oversized && e.used) {
			c.drop(e)
		}
	}
	c.makeRoom(c.limit(), c.isEvictable)
	c.startQueued()
	if c.recent.Len() == 0 {
		c.sweeper = nil
	} else {
		c.sweeper.Reset(sweepInterval)
	}
}

// buffers holds the buffers of evicted extents, by the logarithm of their capacity. A replay would otherwise allocate all that it reads.
var buffers [bits.UintSize]sync.Pool

// isPooled reports whether the buffer of an extent is reused. Readers must then copy from it.
func isPooled(size int64) bool { return size <= maxExtent }

// costOf returns the capacity of an extent's buffer.
func costOf(size int64) int64 {
	if !isPooled(size) {
		return size
	}
	return 1 << bits.Len64(uint64(max(size, minExtent)-1))
}

func newBuffer(size int64) []byte {
	cost := costOf(size)
	if isPooled(size) {
		if b, ok := buffers[bits.TrailingZeros64(uint64(cost))].Get().(*[]byte); ok {
			return (*b)[:size]
		}
	}
	return make([]byte, size, cost)
}

func recycle(b []byte) {
	if isPooled(int64(len(b))) {
		buffers[bits.TrailingZeros(uint(cap(b)))].Put(&b)
	}
}
