package fairqueue

import "testing"

// Each waiter returns as soon as it is served.
func TestKeysGetEqualBytesWhateverTheirWaiters(t *testing.T) {
	type waiter struct{ key, bytes, number int }
	var q Queue[int, waiter]
	for number := range 32 {
		q.Add(1, waiter{1, 1000, number}, 1000)
	}
	q.Add(2, waiter{key: 2, bytes: 100}, 100)
	q.Add(3, waiter{key: 3, bytes: 20_000}, 20_000)
	served, next := map[int]int{}, 0
	for range 10_000 {
		var first waiter
		q.Remove(func(w waiter) bool {
			if first.key == 0 {
				first = w
			}
			return w == first
		})
		if served[first.key] += first.bytes; first.key == 1 {
			if next++; first.number != (next-1)%32 {
				t.Fatalf("waiter %d has passed another one of its key", first.number)
			}
		}
		q.Add(first.key, first, first.bytes)
	}
	if least, most := min(served[1], served[2], served[3]), max(served[1], served[2], served[3]); most > 3*least {
		t.Errorf("the keys got %v", served)
	}
}
