//go:build !race || long

// The race detector makes this randomized test too slow for the quick tiers.

package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
)

// A flipped bit anywhere in a node's log is detected no later than the first read of that data. No wrong data is returned, and the replica
// is rebuilt automatically. Some seeds corrupt only obsolete data and need no rebuild.
func TestFlippedBitIsRepairedFromOtherReplicas(t *testing.T) {
	seeds, rebuilt := testtier.Size[uint64](5, 16), uint64(0)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := frequentSnapshots(newWorld(t))
				ps, l := w.startWithQueue()
				pacedRange(t, l, large, 1, 60)
				mustPropose(t, l, settle(10, 30))
				awaitEqual(t, ps)
				broken := without(ps, l)[0]
				rest := without(ps, broken)
				broken.kill()
				flip(t, w.disks[broken.id], rand.New(rand.NewPCG(seed, 1)))
				broken = w.start(broken.id, three...)
				ps = append(rest, broken)
				first := broken.group // nil if the corruption was found at startup
				if first != nil {
					readAll(t, broken)
				}
				time.Sleep(5 * time.Second)
				if broken.reopened() != first || len(broken.host.CorruptReplicas()) > 0 {
					rebuilt++
				}
				await(t, "an open replica", time.Minute, func() bool { return broken.reopened() != nil })
				reconcile(t, ps, three...)
				mustPropose(t, awaitLeading(t, ps), large(61))
				awaitEqual(t, ps)
				if got, want := bodies(t, broken), bodies(t, l); !slices.Equal(got, want) || len(got) != 61-21 {
					t.Errorf("%d messages, want %d", len(got), len(want))
				}
			})
		})
	}
	t.Logf("%d of %d replicas were rebuilt", rebuilt, seeds)
	if rebuilt < seeds*3/8 {
		t.Errorf("only %d replicas were rebuilt", rebuilt)
	}
}
