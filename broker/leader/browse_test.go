package leader

import (
	"testing"
)

// However many messages consumers have, their first ones are found, and in order.
func TestLowest(t *testing.T) {
	for _, n := range []uint64{0, 1, unackedSortLimit - 1, unackedSortLimit, unackedSortLimit + 1, 5 * unackedSortLimit} {
		out := make(map[uint64]unackedMessage)
		for seq := range n {
			out[2*seq+1] = unackedMessage{}
		}
		const after = 100
		got := lowest(out, after)
		if left := max(int(n)-after/2, 0); len(got) < min(left, unackedSortLimit/2) {
			t.Errorf("%d of %d", len(got), left)
		}
		for i, seq := range got {
			if want := after + 1 + 2*uint64(i); seq != want {
				t.Fatalf("of %d: %d in place of %d", n, seq, want)
			}
		}
	}
}
