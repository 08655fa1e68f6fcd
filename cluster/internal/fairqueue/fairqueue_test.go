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

func TestRemoveLeadingVisitsOnlyOneWaiterThatStays(t *testing.T) {
	var q Queue[int, int]
	for w := range 5000 {
		q.Add(w%256, w, 1000)
	}
	for _, c := range []struct{ stays, visits int }{{0, 1}, {3, 4}, {3, 1}, {5000, 4997}, {5000, 0}} {
		visits := 0
		q.RemoveLeading(func(w int) bool {
			visits++
			return w != c.stays
		})
		if visits != c.visits {
			t.Errorf("%d visits up to waiter %d, want %d", visits, c.stays, c.visits)
		}
	}
	if len(q.last) != 0 {
		t.Errorf("the empty queue remembers %d keys", len(q.last))
	}
}
