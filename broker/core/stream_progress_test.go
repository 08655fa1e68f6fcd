package core

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestStreamProgressNeverSkipsUnprocessedMessage(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		p, last := streamProgress{last: seed}, seed
		var unsettled, requeued []uint64
		for range 300 {
			if len(unsettled) == 0 || rng.IntN(2) == 0 {
				last += 1 + rng.Uint64N(3) // a filter skips messages
				unsettled = append(unsettled, last)
				p.deliver(last)
				continue
			}
			i := rng.IntN(len(unsettled))
			j := min(i+rng.IntN(2), len(unsettled)-1)
			if len(requeued) > 0 {
				j = i // a range never includes a requeued delivery
			}
			r := queue.Range{First: unsettled[i], Last: unsettled[j]}
			if rng.IntN(100) == 0 {
				requeued = append(requeued, r.First)
				p.requeue(r)
			} else {
				p.process(r)
			}
			unsettled = slices.Delete(unsettled, i, j+1)
			if want := slices.Min(slices.Concat(unsettled, requeued, []uint64{last + 1})) - 1; p.through() != want {
				t.Fatalf("seed %d: through = %d, want %d", seed, p.through(), want)
			}
			if len(requeued) == 0 && len(p.deliveries) > 2*len(unsettled) {
				t.Fatalf("seed %d: %d records for %d unsettled deliveries", seed, len(p.deliveries), len(unsettled))
			}
		}
	}
}
