//go:build system

package sim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
)

var (
	schedules         = flag.Int("schedules", 4, "how many schedules to run")
	campaigns         = flag.Int("campaigns", 3, "how many campaigns with the AMQP workloads of test/chaos to run")
	protocolCampaigns = flag.Int("protocol-campaigns", 1, "how many campaigns with the AMQP 1.0, STOMP and MQTT workloads to run")
	featureCampaigns  = flag.Int("feature-campaigns", 1, "how many campaigns with the feature workloads to run")
	seamCampaigns     = flag.Int("seam-campaigns", 8, "how many campaigns with the seam workload to run")
	lastingCampaigns  = flag.Int("lasting-campaigns", 5, "how many campaigns with a lasting fault to run")
	revertCampaigns   = flag.Int("revert-campaigns", 3, "how many campaigns with reverted disks to run")
	streamsEvery      = flag.Uint64("streams-every", 3, "add the streams workload to the seam campaigns whose seed is divisible by this number; 0 for none")
	withTiering       = flag.Bool("tiering", true, "tier the streams of the seam and standby campaigns, unless the seed is divisible by 5")
	withMoves         = flag.Bool("moves", false, "move queues in the AMQP, protocol and feature campaigns too")
	onlyFeatures      = flag.String("features", strings.Join(workload.Features(), ","), "the comma-separated workloads of TestFeatureCampaigns")
	onlyFault         = flag.String("fault", "", "begin every episode of a campaign with this kind of fault")
)

func TestSchedules(t *testing.T) { runSeeds(t, *schedules, Schedule) }

func TestCampaigns(t *testing.T) { runCampaigns(t, *campaigns, workload.AMQP) }

func TestProtocolCampaigns(t *testing.T) {
	runCampaigns(t, *protocolCampaigns, workload.AMQP10, workload.STOMP, workload.MQTT)
}

func TestFeatureCampaigns(t *testing.T) {
	names := strings.Split(*onlyFeatures, ",")
	for _, name := range names {
		if !slices.Contains(workload.Features(), name) {
			t.Fatalf("unknown feature %q; choose from %v", name, workload.Features())
		}
	}
	runCampaigns(t, *featureCampaigns, names...)
}

func TestSeamCampaigns(t *testing.T) {
	count := countTiering(t, 8)
	var mu sync.Mutex
	var moves history.MoveStats
	ran := 0
	t.Cleanup(func() { // runs after the parallel subtests
		t.Logf("moves: %s", moves)
		if ran >= 4 && moves.Completed == 0 {
			t.Errorf("%d campaigns have not moved a queue", ran)
		}
	})
	runSeeds(t, *seamCampaigns, func(t testing.TB, seed uint64, trace bool) {
		streams := *streamsEvery > 0 && seed%*streamsEvery == 0
		moved, tiering := SeamCampaign(t, seed, SeamOptions{Fault: *onlyFault, Streams: streams, Tiering: isTiered(seed)}, trace)
		count(tiering)
		mu.Lock()
		defer mu.Unlock()
		ran++
		moves.Add(moved)
	})
}

func TestLastingCampaigns(t *testing.T) {
	var mu sync.Mutex
	total := history.ProgressStats{}
	t.Cleanup(func() { t.Log(total) }) // runs after the parallel subtests
	runSeeds(t, *lastingCampaigns, func(t testing.TB, seed uint64, trace bool) {
		stats := LastingCampaign(t, seed, *onlyFault, trace)
		mu.Lock()
		defer mu.Unlock()
		total.Add(stats)
	})
}

func TestRevertCampaigns(t *testing.T) {
	runSeeds(t, *revertCampaigns, func(t testing.TB, seed uint64, trace bool) { RevertCampaign(t, seed, *onlyFault, trace) })
}

func isTiered(seed uint64) bool { return *withTiering && seed%5 != 0 }

// countTiering sums the requests to the object stores of a batch of campaigns. It fails a batch that lacks a kind of request,
// unless it has too few campaigns to rule out chance.
func countTiering(t *testing.T, enough int) (count func(TieringStats)) {
	var mu sync.Mutex
	var total TieringStats
	ran := 0
	t.Cleanup(func() { // runs after the parallel subtests
		t.Logf("object store: %s", total)
		if *withTiering && ran >= enough && min(total.Uploads, total.ColdReads, total.Deletions, total.Failed) == 0 {
			t.Errorf("%d campaigns have not exercised tiering: %s", ran, total)
		}
	})
	return func(s TieringStats) {
		mu.Lock()
		defer mu.Unlock()
		ran++
		total.Add(s)
	}
}

func runCampaigns(t *testing.T, count int, workloads ...string) {
	if *withMoves {
		workloads = append(slices.Clip(workloads), workload.Moves)
	}
	runSeeds(t, count, func(t testing.TB, seed uint64, trace bool) { Campaign(t, seed, *onlyFault, workloads, trace) })
}

// runSeeds runs one campaign per seed, each in its own synctest bubble. The test flags select the seeds.
func runSeeds(t *testing.T, count int, campaign func(t testing.TB, seed uint64, trace bool)) {
	if *seed != 0 {
		synctest.Test(t, func(t *testing.T) { campaign(t, *seed, true) })
		return
	}
	for i := range count {
		n := *from + uint64(i)
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { campaign(t, n, false) })
		})
	}
}
