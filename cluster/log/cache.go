package log

import (
	"maps"
	"sync"
	"unsafe"
	"weak"

	"github.com/hashicorp/raft"
)

const (
	// entryCost is the per-entry memory overhead of one slot and one map element. For small entries, the overhead dominates.
	entryCost = 216
	// blockSlots is the number of slots that are allocated together.
	blockSlots = 256
)

// cache is a FIFO cache of entries with a budget in bytes.
type cache struct {
	budget int64

	mu     sync.Mutex
	used   int64
	shared sharedEntries
	slots  map[cacheKey]uint64 // each entry's slot number; numbers are assigned in insertion order
	blocks []*[blockSlots]slot // slot storage; the first block holds the oldest slot
	first  uint64              // slot number of blocks[0][0]
	head   uint64              // number of the oldest slot
	tail   uint64              // number of the next slot to fill
	seen   uint64              // value of tail at the last periodic cleanup (rest or age); slots from here on were filled since
}

type cacheKey struct {
	group, index uint64
	ingested     bool
}

// slot holds a cached entry, or the parts of one. Removing the entry only empties the slot. Slots are freed in FIFO order.
type slot struct {
	key   cacheKey
	log   raft.Log // without data if parts is set
	parts *Parts
	cost  int64
}

func newCache(budget int64) *cache {
	return &cache{budget: budget, shared: sharedEntries{}, slots: map[cacheKey]uint64{}}
}

// get returns a whole entry.
func (c *cache) get(key cacheKey) (raft.Log, bool) {
	e, parts, ok := c.getOrParts(key)
	return e, ok && parts == nil
}

// getOrParts returns a whole entry if possible, or else an entry without data and its parts.
func (c *cache) getOrParts(key cacheKey) (raft.Log, *Parts, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, ok := c.slots[key]
	if ok && c.at(n).parts == nil {
		return c.at(n).log, nil, true
	}
	if e, shared := c.shared.get(key); shared || !ok {
		return e, nil, shared
	}
	return c.at(n).log, c.at(n).parts, true
}

// add caches entries without copying their bytes.
func (c *cache) add(group uint64, ingested bool, logs ...*raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range logs {
		key := cacheKey{group, e.Index, ingested}
		c.shared.add(key, e)
		cost := int64(entryCost + len(e.Data) + len(e.Extensions))
		if cost > c.budget {
			continue
		}
		c.dropLocked(key)
		*c.pushLocked(key, cost) = slot{key: key, log: *e, cost: cost}
	}
}

// addParts caches the parts of an entry, or updates their size and makes them the newest. It does not replace a whole entry.
func (c *cache) addParts(parts *Parts, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key, cost := parts.at.key(), entryCost+bytes
	if n, ok := c.slots[key]; ok && c.at(n).parts == nil {
		return
	}
	c.dropLocked(key)
	if cost <= c.budget {
		*c.pushLocked(key, cost) = slot{key: key, log: raft.Log{Index: key.index, Term: parts.term}, parts: parts, cost: cost}
	}
}

func (c *cache) removeParts(parts *Parts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n, ok := c.slots[parts.at.key()]; ok && c.at(n).parts == parts {
		c.dropLocked(parts.at.key())
	}
}

// pushLocked makes room for an entry, and returns its slot for the caller to fill.
func (c *cache) pushLocked(key cacheKey, cost int64) *slot {
	for c.used+cost > c.budget {
		c.evictLocked()
	}
	if c.tail-c.first == uint64(len(c.blocks)*blockSlots) {
		c.blocks = append(c.blocks, new([blockSlots]slot))
	}
	c.slots[key] = c.tail
	c.used += cost
	c.tail++
	return c.at(c.tail - 1)
}

// remove removes a group's entries in [first, last].
func (c *cache) remove(group uint64, ingested bool, first, last uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shared.remove(group, ingested, first, last)
	if last-first < uint64(len(c.slots)) {
		for i := first; i <= last; i++ {
			c.dropLocked(cacheKey{group, i, ingested})
		}
		return
	}
	for key := range c.slots {
		if key.group == group && key.ingested == ingested && key.index >= first && key.index <= last {
			c.dropLocked(key)
		}
	}
}

// rest empties the cache if no entry was added since the previous call.
func (c *cache) rest() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shared.sweep()
	if c.seen == c.tail {
		c.emptyLocked()
	}
	c.seen = c.tail
}

// age evicts the entries that were already cached at the previous call.
func (c *cache) age() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shared.sweep()
	if c.seen == c.tail {
		c.emptyLocked()
	}
	for c.head < c.seen {
		c.evictLocked()
	}
	c.seen = c.tail
}

func (c *cache) empty() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.shared)
	c.emptyLocked()
}

func (c *cache) emptyLocked() {
	if c.blocks == nil {
		return
	}
	c.slots, c.blocks, c.used = map[cacheKey]uint64{}, nil, 0 // replace the map, because maps never shrink
	c.first, c.head = c.tail, c.tail
}

func (c *cache) bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}

func (c *cache) at(n uint64) *slot {
	i := n - c.first
	return &c.blocks[i/blockSlots][i%blockSlots]
}

// dropLocked removes an entry. The empty slot still counts toward the byte budget until all older slots are freed.
func (c *cache) dropLocked(key cacheKey) {
	n, ok := c.slots[key]
	if !ok {
		return
	}
	c.used -= c.at(n).cost - entryCost
	*c.at(n) = slot{cost: entryCost}
	delete(c.slots, key)
	for c.head < c.tail && c.at(c.head).log.Index == 0 { // index 0 marks an empty slot
		c.evictLocked()
	}
}

// evictLocked frees the oldest slot, which may already be empty.
func (c *cache) evictLocked() {
	s := c.at(c.head)
	if n, ok := c.slots[s.key]; ok && n == c.head {
		delete(c.slots, s.key)
	}
	c.used -= s.cost
	*s = slot{}
	c.head++
	if c.head-c.first == blockSlots {
		c.blocks[0] = nil
		c.blocks, c.first = c.blocks[1:], c.head
	}
}

// sharedBytes is the minimum entry size for which a cache also keeps a weak reference.
const sharedBytes = 2 << 20

// sharedEntries holds weak references to large entries. While an entry's data is in memory, all readers share that copy, even if the entry
// does not fit in the cache. Without this, the whole entry of a large transaction would be read from disk for each message.
type sharedEntries map[cacheKey]sharedEntry

type sharedEntry struct {
	head  raft.Log // the entry without its data
	first weak.Pointer[byte]
	size  int
}

// add records a large entry. It skips an entry with Extensions, which may share a buffer with Data and would keep it in memory.
func (s sharedEntries) add(key cacheKey, e *raft.Log) {
	if len(e.Data) < sharedBytes || len(e.Extensions) > 0 {
		return
	}
	head := *e
	head.Data = nil
	s[key] = sharedEntry{head: head, first: weak.Make(&e.Data[0]), size: len(e.Data)}
}

func (s sharedEntries) get(key cacheKey) (raft.Log, bool) {
	e := s[key]
	first := e.first.Value()
	if first == nil {
		return raft.Log{}, false
	}
	e.head.Data = unsafe.Slice(first, e.size) // Go has no weak slices, so the slice is rebuilt from its first byte
	return e.head, true
}

func (s sharedEntries) remove(group uint64, ingested bool, first, last uint64) {
	maps.DeleteFunc(s, func(key cacheKey, _ sharedEntry) bool {
		return key.group == group && key.ingested == ingested && key.index >= first && key.index <= last
	})
}

// sweep forgets the entries whose data the garbage collector has freed. It must not be called often, because looking at a
// weak reference during a collection keeps the data until the next collection.
func (s sharedEntries) sweep() {
	maps.DeleteFunc(s, func(_ cacheKey, e sharedEntry) bool { return e.first.Value() == nil })
}

// Measure returns an entry's term and size without reading its data. ok is false if the entry is already in memory or its header cannot be
// read. Measure leaves it to GetLog to report read errors and handle corruption.
func (g *Group) Measure(index uint64) (term uint64, size int, ok bool) {
	l, key := g.log, cacheKey{group: g.id, index: index}
	for _, c := range [...]*cache{l.recent, l.ahead} {
		if _, cached := c.get(key); cached {
			return 0, 0, false
		}
	}
	return g.readSize(index, false)
}

// StoredSize returns the size of an entry, even a released one, without reading its data. ok is false if the size is not known.
func (g *Group) StoredSize(index uint64) (size int, ok bool) {
	if e, cached := g.log.recent.get(cacheKey{group: g.id, index: index}); cached {
		return len(e.Data), true
	}
	_, size, ok = g.readSize(index, true)
	return size, ok
}

func (g *Group) readSize(index uint64, released bool) (term uint64, size int, ok bool) {
	l := g.log
	p, err := g.locate(index, released)
	if err != nil {
		return 0, 0, false
	}
	l.activity.reads.Begin()
	defer l.activity.reads.End()
	f, err := l.files.acquire(p.seg)
	if err != nil {
		return 0, 0, false
	}
	defer l.files.release(p.seg)
	places, _, err := p.seg.places(f, p, 1)
	if err != nil {
		return 0, 0, false
	}
	b := make([]byte, headBytes)
	err = readFull(f, b, int64(places[0].offset))
	h, valid := parseHead(b, p.seg.seed)
	return h.term, int(h.bodyBytes), err == nil && valid && h.kind == kindEntry && h.group == g.id && h.index == index
}
