package stats

import "sync"

// registry maps object names to counters, and creates the counters on first use. The registry's size is bounded because Forget removes the
// counters of deleted objects.
type registry[K comparable, V any] struct {
	mu sync.RWMutex
	of map[K]*V
}

// Of returns an object's counters, creating them if necessary. The caller may keep them while the object exists.
func (r *registry[K, V]) Of(name K) *V {
	r.mu.RLock()
	v := r.of[name]
	r.mu.RUnlock()
	if v != nil {
		return v
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if v = r.of[name]; v == nil {
		if r.of == nil {
			r.of = make(map[K]*V)
		}
		v = new(V)
		r.of[name] = v
	}
	return v
}

// Forget drops the counters of a deleted object.
func (r *registry[K, V]) Forget(name K) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.of, name)
}

// All calls f for every object, in no particular order. f must not call the registry.
func (r *registry[K, V]) All(f func(name K, v *V)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for name, v := range r.of {
		f(name, v)
	}
}
