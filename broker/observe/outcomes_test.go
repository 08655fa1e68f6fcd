package observe

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

func TestOnlyRefusedPublishesAreCountedAsRefusals(t *testing.T) {
	plain, delaying := &queue.Settings{VHost: "/"}, &queue.Settings{VHost: "/", Delays: "later"}
	for name, tc := range map[string]struct {
		removal queue.Removal
		want    refusal.Key
	}{
		"full":               {queue.Removal{Settings: plain, NotStored: queue.NotStoredFull}, refusal.Key{Reason: refusal.QueueFull, Queue: "q"}},
		"unroutable, later":  {queue.Removal{Settings: delaying, Counter: queue.DeadLetterNoTarget}, refusal.Key{Reason: refusal.Unroutable, Exchange: "later"}},
		"being deleted":      {queue.Removal{Settings: plain, NotStored: queue.NotStoredSealed}, refusal.Key{}},
		"counted in ledgers": {queue.Removal{Settings: plain, Counter: queue.DiscardedMaxLen}, refusal.Key{}},
	} {
		var counts stats.Node
		passedOn := false
		tc.removal.Name, tc.removal.Count = "q", 9
		CountRefusals(&counts, func(*queue.Removal) { passedOn = true })(&tc.removal)
		var got refusal.Key
		for _, e := range counts.Refusals.Recent() {
			if e.Count == 9 && e.VHost == "/" && e.Kind == refusal.Publish {
				got = refusal.Key{Reason: e.Reason, Queue: e.Queue, Exchange: e.Exchange}
			}
		}
		if got != tc.want || !passedOn {
			t.Errorf("%s: counted %+v, want %+v; passed on: %t", name, got, tc.want, passedOn)
		}
	}
}
