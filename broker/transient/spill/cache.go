package spill

import "sync"

// cacheBlocks is the cache capacity in blocks (at most 8 MiB).
const cacheBlocks = 128

type cacheKey struct {
	file   string
	offset int64
}

// cache keeps the most recently loaded blocks. It evicts in load order, because queues are read sequentially and rarely revisit a block.
type cache struct {
	mu     sync.Mutex
	blocks map[cacheKey][]byte
	order  [cacheBlocks]cacheKey // ring buffer of the cached keys, in load order
	next   int
}

func (c *cache) get(key cacheKey) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.blocks[key]
}

func (c *cache) put(key cacheKey, data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.blocks == nil {
		c.blocks = make(map[cacheKey][]byte)
	}
	delete(c.blocks, c.order[c.next])
	c.blocks[key], c.order[c.next] = data, key
	c.next = (c.next + 1) % cacheBlocks
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.blocks = nil
}
