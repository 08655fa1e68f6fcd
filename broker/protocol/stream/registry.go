package stream

import (
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/internal/xmaps"
)

// registry holds a connection's publishers or subscriptions by ID. Only the connection's goroutine changes it.
type registry[T any] struct {
	mu   sync.Mutex
	byID map[uint8]*T
}

// get returns nil for an unknown ID. Only the connection's goroutine may call it.
func (r *registry[T]) get(id uint8) *T { return r.byID[id] }

func (r *registry[T]) put(id uint8, element *T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	xmaps.Put(&r.byID, id, element)
}

func (r *registry[T]) remove(id uint8) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byID, id)
}

// list returns the elements in the order of their IDs. Any goroutine may call it.
func (r *registry[T]) list() (elements []*T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(r.byID)) {
		elements = append(elements, r.byID[id])
	}
	return elements
}
