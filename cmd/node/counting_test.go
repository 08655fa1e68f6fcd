package node

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// What arrives is counted as a death only if it has died.
func TestOnlyDeathsAreCounted(t *testing.T) {
	for name, c := range map[string]struct {
		s    queue.Settings
		d    leader.Dead
		want uint64
	}{
		"cut off":              {queue.Settings{}, leader.Dead{Reason: queue.Rejected}, 1},
		"delayed":              {queue.Settings{Delays: "x"}, leader.Dead{Reason: queue.Expired}, 0},
		"moved by an operator": {queue.Settings{}, leader.Dead{To: &leader.Destination{Queue: "q"}}, 0},
	} {
		n := &Node{}
		arrived := false
		take := n.countDeadLetters(func(_ context.Context, _ queue.Settings, _ leader.Dead, done func(error)) { done(nil) })
		take(t.Context(), c.s, c.d, func(error) { arrived = true })
		if got := n.stats.DeadLetters(stats.Classic, stats.AtLeastOnce, stats.Arrived); got != c.want || !arrived {
			t.Errorf("%s: %d were counted, want %d", name, got, c.want)
		}
	}
}
