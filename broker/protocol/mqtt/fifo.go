package mqtt

// fifo is a first-in, first-out list that reuses its memory. The zero value is empty.
type fifo[T any] struct {
	items []T
	head  int
}

// maxIdleItems is the capacity that an empty fifo keeps.
const maxIdleItems = 1024

func (f *fifo[T]) len() int { return len(f.items) - f.head }

// at returns the element at position i. The pointer is valid until the list changes.
func (f *fifo[T]) at(i int) *T { return &f.items[f.head+i] }

func (f *fifo[T]) push(v T) {
	if len(f.items) == cap(f.items) && f.head > len(f.items)/2 {
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = f.items[:n], 0
	}
	f.items = append(f.items, v)
}

func (f *fifo[T]) pop() T {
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
