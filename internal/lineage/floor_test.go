package lineage

import (
	"testing"
	"time"
)

func TestACopyOfADirectoryGetsANewEpoch(t *testing.T) {
	now := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC).UnixNano()
	if got := NextEpoch(0, now, 5); got != 1 {
		t.Errorf("first epoch = %d, want 1", got)
	}
	abandoned := NextEpoch(NextEpoch(1, now, 0), now+1e9, 0)
	if got := NextEpoch(1, now+2e9, 0); got <= abandoned || got >= 1<<53 {
		t.Errorf("epoch after a revert = %d, want one above %d that JSON can hold", got, abandoned)
	}
	for _, behind := range []int64{now, 0, -1} {
		a, b := NextEpoch(abandoned, behind, 0), NextEpoch(abandoned, behind, 7)
		if a <= abandoned || b <= abandoned || a == b {
			t.Errorf("epochs after %d with the clock at %d = %d and %d, want two different higher ones", abandoned, behind, a, b)
		}
	}
}
