package meta

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
)

func TestNodeRemovalAndForcedRecoveryConsiderSegmentFiles(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		var unavailable atomic.Uint64
		unavailable.Store(1)
		c.addAll(func(cfg *Config) {
			cfg.SegmentGaps = func(_ context.Context, id string, _ uint64) (peer.SegmentGaps, error) {
				gaps := peer.SegmentGaps{Missing: 1, Unavailable: unavailable.Load()}
				if security.NodeName(id) == "a" {
					gaps.Missing = 5
				}
				return gaps, nil
			}
		}, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m, a, b := c.named("a").running(), c.named("a").id(), c.named("b").id()
		plan, err := m.considerSegments(t.Context(), RecoveryPlan{Group: 1, Heir: a}, []string{a, b})
		if err != nil || plan.Heir != b || plan.Segments.Unavailable != 1 {
			t.Errorf("plan %+v, %v, want the replica with more files as the source", plan, err)
		}
		c.named("c").stop()
		time.Sleep(time.Minute)
		if err := m.Forget(t.Context(), "c", false); !errors.Is(err, ErrNeeded) {
			t.Errorf("removing the node that may have the last copy of a file: %v", err)
		}
		unavailable.Store(0)
		must(t, m.Forget(t.Context(), "c", false))
	})
}
