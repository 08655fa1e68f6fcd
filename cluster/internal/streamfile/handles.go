package streamfile

import (
	"container/list"
	"errors"
	"io/fs"
	"sync/atomic"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/xmaps"
)

// handle is an open file. The cache and each read in progress count as one user.
type handle struct {
	log.File
	users atomic.Int32
}

func (h *handle) release() {
	if h.users.Add(-1) == 0 {
		h.Close() // the file was only read, so an error loses nothing
	}
}

// withDescriptor opens or creates a file. If the process is out of descriptors, it closes the idle files and tries once more.
func (s *Store) withDescriptor(open func(string) (log.File, error), name string) (log.File, error) {
	f, err := open(name)
	if log.NoDescriptor(err) {
		s.Close()
		return open(name)
	}
	return f, err
}

// openToRead also opens a file that the process may not write. A file that an operator puts back often belongs to another user.
func (s *Store) openToRead(name string) (log.File, error) {
	f, err := s.withDescriptor(s.fs.Open, name)
	if errors.Is(err, fs.ErrPermission) && s.fs == log.OSFS() {
		return s.withDescriptor(log.ReadOnlyFS().Open, name)
	}
	return f, err
}

func (s *Store) acquire(f *file) (*handle, error) {
	s.mu.Lock()
	h, ok := s.handles.get(f)
	if ok {
		h.users.Add(1)
	}
	s.mu.Unlock()
	if ok {
		return h, nil
	}
	opened, err := s.openToRead(s.path(f.id, completeExtension))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrMissing
	} else if err != nil {
		return nil, err
	}
	h = &handle{File: opened}
	h.users.Store(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.catalog[f.id.Group][f.id] == f { // an open descriptor would keep the disk space of a removed file
		h.users.Add(1)
		s.handles.put(f, h, 1)
	}
	return h, nil
}

// readAt fills p from a file. It holds a descriptor only during the call, so at most twice Config.OpenFiles are open for reading.
func (s *Store) readAt(f *file, p []byte, offset int64) error {
	s.reading <- struct{}{}
	defer func() { <-s.reading }()
	h, err := s.acquire(f)
	if err != nil {
		return err
	}
	defer h.release()
	s.read.Add(uint64(len(p)))
	return readFull(h, p, offset)
}

// open finds a file and its index.
func (s *Store) open(id ID) (*file, *index, error) {
	if s == nil {
		return nil, nil, ErrMissing
	}
	f, err := s.lookup(id)
	if err != nil {
		return nil, nil, err
	}
	s.mu.Lock()
	x, ok := s.indexes.get(f)
	s.mu.Unlock()
	if ok {
		return f, x, nil
	}
	x, err = readIndex(id, func(p []byte, offset int64) error { return s.readAt(f, p, offset) })
	if err != nil {
		return nil, nil, s.failed(f, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.indexes.put(f, x, len(x.entries)+cacheOverhead)
	return f, x, nil
}

// cacheOverhead approximates the memory that a cache needs for one value, apart from the value's data.
const cacheOverhead = 256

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
	xmaps.Put(&c.items, key, c.order.PushFront(&lruItem[K, V]{key, value, cost}))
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
