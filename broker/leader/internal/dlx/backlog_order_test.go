//go:build !race || long

// The race detector makes this randomized test too slow for the quick tiers.

package dlx

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/testtier"
)

// The backlog returns messages in sorted order, whatever the insertion order. Each message keeps its list of reached targets.
func TestBacklogKeepsItsOrder(t *testing.T) {
	holders := [][]queue.ID{nil, {1}, {2}, {1, 2, 3}}
	for seed := range testtier.Size[uint64](2, 5) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var l backlog
		var in [200_000]uint8 // maps a message number to 1 + an index into holders, or to 0 if not in the backlog
		least := 0
		add := func(n int) {
			if in[n] > 0 {
				return
			}
			in[n] = uint8(1 + rng.IntN(len(holders)))
			safe := slices.Clone(holders[in[n]-1])
			slices.Reverse(safe)
			l.add(uint64(n), safe)
			least = min(least, n)
		}
		take := func() {
			for in[least] == 0 {
				least++
			}
			if got, safe := l.take(); got != uint64(least) || !slices.Equal(safe, holders[in[least]-1]) {
				t.Fatalf("seed %d: got %d, %v; want %d, %v", seed, got, safe, least, holders[in[least]-1])
			}
			in[least] = 0
		}
		for range 5 {
			step := 1 + rng.IntN(30)*rng.IntN(2)
			for n := rng.IntN(len(in)); n < len(in); n += step {
				add(n)
				if rng.IntN(20) == 0 {
					add(rng.IntN(len(in)))
				}
			}
			for range rng.IntN(70_000) {
				if !l.empty() {
					take()
				}
			}
		}
		for !l.empty() {
			take()
		}
		if slices.Max(in[:]) > 0 || l.bytes != 0 || len(l.by) > 0 {
			t.Fatalf("seed %d: the empty backlog has %d bytes and %d parts", seed, l.bytes, len(l.by))
		}
	}
}
