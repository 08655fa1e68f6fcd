package tracker

import "testing"

// The next leader flags every message up to the mark as redelivered, so the distance to the last delivery is a documented limit.
func TestMarkStaysWithinItsLimitAfterAFailover(t *testing.T) {
	m := Mark{reserved: markAhead, delivered: markAhead, seenBefore: markAhead}
	early := 0
	for seq := uint64(1); seq <= 3*markAhead; seq++ {
		if to, ok := m.BeginRaise(seq); ok {
			m.EndRaise(to)
		}
		m.delivered = max(m.delivered, seq)
		if to, ok := m.BeginEarlyRaise(); ok {
			m.EndRaise(to)
			early++
		}
		if ahead := m.reserved - seq; ahead > markAhead {
			t.Fatalf("the mark is %d messages ahead of delivery %d, want at most %d", ahead, seq, markAhead)
		}
	}
	if early == 0 {
		t.Error("the mark was never raised early")
	}
}
