package queue

import (
	"math"
	"slices"

	"pgregory.net/rapid"
)

// captured pairs a Capture with the queue's contents at capture time.
type captured struct {
	*Capture
	queued    []Item
	scheduled []ScheduledItem
	dead      []DeadLetter
}

// checkCaptures verifies that the captures from the previous call are unchanged, then takes new captures.
func (m *model) checkCaptures(t rapid.TB, s *State) {
	for _, c := range m.captures {
		queued, scheduled, dead := slices.Collect(c.Queued()), slices.Collect(c.Scheduled()), slices.Collect(c.DeadLetters())
		if !slices.Equal(queued, c.queued) || !slices.Equal(scheduled, c.scheduled) || !slices.Equal(dead, c.dead) {
			t.Fatalf("captured %v, %v and %v; want %v, %v and %v", queued, scheduled, dead, c.queued, c.scheduled, c.dead)
		}
		if c.QueuedCount != uint64(len(queued)) || c.ScheduledCount != uint64(len(scheduled)) || c.DeadLetterCount != uint64(len(dead)) {
			t.Fatalf("counts of %+v differ from its items", c.Capture)
		}
	}
	m.captures = m.captures[:0]
	s.Each(func(q *Queue) {
		c := captured{
			Capture: q.Capture(nil), queued: q.List(nil, 0, math.MaxInt), dead: q.DeadLetters(0, math.MaxInt),
			scheduled: q.EarliestScheduled(ScheduleKey{Due: -1}, MaxDue, int(q.Scheduled())),
		}
		slices.SortFunc(c.scheduled, func(a, b ScheduledItem) int { return int(a.Number - b.Number) })
		if n := len(c.dead); n > 2 {
			if got := q.AppendDeadLetters(nil, Range{First: c.dead[0].Number + 1, Last: c.dead[n-1].Number - 1}); !slices.Equal(got, c.dead[1:n-1]) {
				t.Fatalf("AppendDeadLetters gave %v, want %v", got, c.dead[1:n-1])
			}
		}
		m.captures = append(m.captures, c)
	})
}
