package deadletter

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

func TestOnlyEndlessRetriesOfARejectedMessageAreALoop(t *testing.T) {
	for reason, want := range map[queue.Reason]uint64{queue.Rejected: 2, queue.Expired: 0} {
		counts, d := new(stats.Node), expired
		d.Reason = reason
		for range refusal.MaxRetries + 2 {
			r := New(Config{Routes: &fakeRoutes{queues: []queue.ID{2}}, Name: func(queue.ID) (string, bool) { return "q2", true }, Stats: counts})
			if _, _, _, _, err := r.route(&job{ctx: t.Context(), settings: letters, dead: d}); err != nil {
				t.Fatal(err)
			}
			d.Message = write(t, letters, reason, died, d.Message).Message
		}
		var got uint64
		counts.Refusals.Totals(refusal.Retry, func(_ refusal.Reason, n uint64) { got += n })
		if got != want {
			t.Errorf("%v: %d rounds count as a loop, want %d", reason, got, want)
		}
	}
}
