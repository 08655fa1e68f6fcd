package group

import (
	"testing"
	"time"
)

func TestElectionsOfTheLastHour(t *testing.T) {
	var e elections
	now := time.Unix(1_800_000_000, 0)
	for _, step := range []struct {
		after time.Duration
		term  uint64 // term in which a leader is observed
		want  uint64
	}{
		{0, 7, 0}, // not counted, because the first leader seen may have been elected long ago
		{time.Minute, 7, 0},
		{time.Second, 8, 1},
		{time.Second, 12, 2}, // terms 9 to 11 had no winner
		{30 * time.Minute, 13, 3},
		{29 * time.Minute, 13, 3},
		{2 * time.Minute, 13, 1},
		{31 * time.Minute, 14, 1},
		{100 * time.Hour, 14, 0},
	} {
		now = now.Add(step.after)
		e.recordLeader(step.term, now)
		if e.lastHour(now) != step.want {
			t.Errorf("%v after the last, in term %d: %d elections, want %d", step.after, step.term, e.lastHour(now), step.want)
		}
	}
}
