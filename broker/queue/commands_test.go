package queue

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestInterruptedDeliveriesDoNotCountAsFailures(t *testing.T) {
	const limit = 10
	rng := newRand(t)
	for _, quorum := range []bool{false, true} {
		g := newGroup(t)
		g.do(Level{level.Fourth}, Configure{1, Settings{Name: "q", Quorum: quorum, DeliveryLimit: Limit{true, limit}}})
		g.publish(q1, "a", "b", "c", "d", "e")
		var returned, failed [6]uint32
		for step := range 200 {
			first := 1 + rng.Uint64N(5)
			r, fails := Range{First: first, Last: first + rng.Uint64N(6-first)}, rng.IntN(5) == 0
			if fails {
				g.do(Requeue{1, true, []Range{r}})
			} else {
				g.do(Interrupt{1, []Range{r}})
			}
			g.state = restored(t, g.state)
			for seq := r.First; seq <= r.Last; seq++ {
				returned[seq]++
				if fails {
					failed[seq]++
				}
				it, live := g.state.Queue(1).Lookup(seq)
				if live != (failed[seq] <= limit) || (live && (it.Returned != returned[seq] || it.Failed != failed[seq])) {
					t.Fatalf("quorum %t, step %d: got %+v, want %d requeues and %d failures", quorum, step, it, returned[seq], failed[seq])
				}
			}
		}
	}
}
