package observe

import (
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestLossesAreForgottenAfterTheWindow(t *testing.T) {
	r := make(recentLosses)
	for _, second := range []int64{100, 100, 130} {
		r.note(1, &leader.Figures{Queue: 7, NewLosses: map[queue.Counter]uint64{queue.DiscardedExpired: 2}}, second)
	}
	for _, tc := range []struct {
		second int64
		want   uint64
	}{{159, 6}, {160, 2}, {190, 0}} {
		r.expire(tc.second)
		if got := r.of(7)[queue.DiscardedExpired]; got != tc.want {
			t.Errorf("%d at second %d, want %d", got, tc.second, tc.want)
		}
	}
	if len(r) != 0 {
		t.Errorf("kept %v", r)
	}
}
