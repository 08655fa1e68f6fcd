package auth

import (
	"maps"
	"sync"
	"time"
)

// Memory is an expiring cache of at most Max entries. It is ready to use once Max is set.
type Memory[K comparable, V any] struct {
	Max int

	mu    sync.Mutex
	kept  map[K]kept[V]
	swept time.Time
}

type kept[V any] struct {
	value V
	until time.Time
}

// Find returns the cached value for key, unless it has expired.
func (m *Memory[K, V]) Find(key K) (value V, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found, there := m.kept[key]; there && time.Now().Before(found.until) {
		return found.value, true
	}
	return value, false
}

// Keep caches a value for the duration d, but not beyond end if end is nonzero. Expired entries are removed periodically and when the cache
// is full. If removing them frees no space in a full cache, all entries are dropped.
func (m *Memory[K, V]) Keep(key K, value V, d time.Duration, end time.Time) {
	now := time.Now()
	until := now.Add(d)
	if !end.IsZero() && end.Before(until) {
		until = end
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.kept) >= m.Max || now.Sub(m.swept) > d {
		maps.DeleteFunc(m.kept, func(_ K, old kept[V]) bool { return !now.Before(old.until) })
		m.swept = now
	}
	if m.kept == nil || len(m.kept) >= m.Max {
		m.kept = make(map[K]kept[V])
	}
	m.kept[key] = kept[V]{value, until}
}
