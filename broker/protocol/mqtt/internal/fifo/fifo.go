// Package fifo is the list in which an MQTT connection keeps its pending packets and deliveries.
package fifo

// List is a first-in, first-out list that reuses its memory. The zero value is empty.
type List[T any] struct {
	items []T
	head  int
}

// maxIdleItems is the capacity that an empty List keeps.
const maxIdleItems = 1024

// Len returns the number of elements.
func (f *List[T]) Len() int { return len(f.items) - f.head }

// At returns the element at position i. The pointer is valid until the list changes.
func (f *List[T]) At(i int) *T { return &f.items[f.head+i] }

// All returns the elements. The slice is valid until the list changes.
func (f *List[T]) All() []T { return f.items[f.head:] }

// Push adds an element at the end.
func (f *List[T]) Push(v T) {
	if len(f.items) == cap(f.items) && f.head > len(f.items)/2 {
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = f.items[:n], 0
	}
	f.items = append(f.items, v)
}

// Pop removes the first element, which must exist.
func (f *List[T]) Pop() T {
	var zero T
	v := f.items[f.head]
	f.items[f.head] = zero
	f.head++
	if f.head == len(f.items) {
		f.items, f.head = f.items[:0], 0
		if cap(f.items) > maxIdleItems {
			f.items = nil
		}
	}
	return v
}
