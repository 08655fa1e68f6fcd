package seqs

import "slices"

// Heap is a binary min-heap. A Heap may hold every message of a queue, so it avoids container/heap's allocation per element.
type Heap[T interface{ Before(T) bool }] []T

// Push adds x.
func (h *Heap[T]) Push(x T) {
	if n := len(*h); n == cap(*h) && n >= 16 { // append would double a small heap, and every queue with a backlog may have one
		*h = append(make(Heap[T], 0, n+n/4), *h...)
	}
	*h = append(*h, x)
	h.up(len(*h) - 1)
}

// Pop removes and returns the smallest element.
func (h *Heap[T]) Pop() T {
	old := *h
	top, last := old[0], len(old)-1
	old[0] = old[last]
	*h = old[:last]
	h.down(0)
	if cap(old) > 1024 && cap(old) > 4*last { // release unused capacity
		*h = append(make(Heap[T], 0, 2*last), (*h)...)
	}
	return top
}

// Keep removes the elements for which f returns false.
func (h *Heap[T]) Keep(f func(T) bool) {
	kept := slices.DeleteFunc(*h, func(x T) bool { return !f(x) })
	*h = append(make(Heap[T], 0, len(kept)), kept...)
	for i := len(kept)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h Heap[T]) up(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if !h[i].Before(h[parent]) {
			return
		}
		h[i], h[parent] = h[parent], h[i]
		i = parent
	}
}

func (h Heap[T]) down(i int) {
	for {
		least := i
		for _, child := range [2]int{2*i + 1, 2*i + 2} {
			if child < len(h) && h[child].Before(h[least]) {
				least = child
			}
		}
		if least == i {
			return
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
}
