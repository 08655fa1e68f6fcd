//go:build system

package sim

import (
	"flag"
	"sync"
	"testing"
)

var replicaCampaigns = flag.Int("replica-campaigns", 4, "how many campaigns with changing replica counts and a standby to run")

func TestReplicaCampaigns(t *testing.T) {
	var mu sync.Mutex
	total := ReplicaStats{}
	t.Cleanup(func() { // runs after the parallel subtests
		t.Logf("checked %v", total)
		err := total.Require("changed to 1", "changed to 2", "changed to 3", "changed to 5", "runs with max-lag",
			"queues without a majority", "copies without a majority", "empty groups without a majority")
		if err != nil && !t.Failed() && total["runs"] >= 50 { // fewer runs can lack one by chance
			t.Error(err)
		}
	})
	runSeeds(t, *replicaCampaigns, func(t testing.TB, seed uint64, trace bool) {
		stats := ReplicaCampaign(t, seed, trace)
		mu.Lock()
		defer mu.Unlock()
		total["runs"]++
		for name, count := range stats {
			total[name] += count
		}
	})
}
