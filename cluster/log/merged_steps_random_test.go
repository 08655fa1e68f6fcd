//go:build !race || long

// The race detector makes this randomized test too slow for the quick tiers.

package log

import (
	"testing"

	"github.com/warrenmq/warren/internal/testtier"
)

func TestMergedControlRecordsAreEquivalentToTheOriginals(t *testing.T) {
	for seed := range testtier.Size[uint64](10_000, 100_000) {
		if err := checkMergedSteps(seed); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}
