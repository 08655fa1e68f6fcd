package stall

import "testing"

func TestLatePollsCountTowardTheTimeoutButDoNotBlameTheDisk(t *testing.T) {
	w := watch{Source: Source{Progress: func() (uint64, bool) { return 0, true }}}
	for range 11 {
		w.poll(true)
	}
	w.poll(false)
	if w.blamed != pollInterval || w.blocked != 11*pollInterval {
		t.Errorf("blamed for %v of %v", w.blamed, w.blocked)
	}
}
