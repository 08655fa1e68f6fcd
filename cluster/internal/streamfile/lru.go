package streamfile

import "container/list"

// lru is a cache that evicts the least recently used values when their total cost exceeds a limit. It is not safe for concurrent use.
type lru[K comparable, V any] struct {
	limit   int
	dropped func(V) // optional; called for each value that leaves the cache

	cost  int
	order list.List // of *lruItem; the most recently used is first
	items map[K]*list.Element
}

type lruItem[K comparable, V any] struct {
	key   K
	value V
	cost  int
}

func (c *lru[K, V]) get(key K) (value V, ok bool) {
	e := c.items[key]
	if e == nil {
		return value, false
	}
	c.order.MoveToFront(e)
	return e.Value.(*lruItem[K, V]).value, true
}

func (c *lru[K, V]) put(key K, value V, cost int) {
	c.remove(key)
	if c.items == nil {
		c.items = make(map[K]*list.Element)
	}
	c.items[key] = c.order.PushFront(&lruItem[K, V]{key, value, cost})
	c.cost += cost
	for c.cost > c.limit {
		c.remove(c.order.Back().Value.(*lruItem[K, V]).key)
	}
}

func (c *lru[K, V]) remove(key K) {
	e := c.items[key]
	if e == nil {
		return
	}
	item := c.order.Remove(e).(*lruItem[K, V])
	delete(c.items, key)
	c.cost -= item.cost
	if c.dropped != nil {
		c.dropped(item.value)
	}
}

func (c *lru[K, V]) clear() {
	for key := range c.items {
		c.remove(key)
	}
}
