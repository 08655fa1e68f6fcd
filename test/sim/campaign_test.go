//go:build system

package sim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/test/chaos/workload"
)

var (
	seed              = flag.Uint64("seed", 0, "run only this seed, and print its log")
	from              = flag.Uint64("from", 1, "the first seed")
	schedules         = flag.Int("schedules", 4, "how many schedules to run")
	campaigns         = flag.Int("campaigns", 3, "how many campaigns with the AMQP workloads of test/chaos to run")
	protocolCampaigns = flag.Int("protocol-campaigns", 1, "how many campaigns with the AMQP 1.0, STOMP and MQTT workloads to run")
	featureCampaigns  = flag.Int("feature-campaigns", 1, "how many campaigns with the feature workloads to run")
	seamCampaigns     = flag.Int("seam-campaigns", 8, "how many campaigns with the seam workload to run")
	streamsEvery      = flag.Uint64("streams-every", 3, "add the streams workload to the seam campaigns whose seed is divisible by this number; 0 for none")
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
	runSeeds(t, *seamCampaigns, func(t testing.TB, seed uint64, trace bool) {
		SeamCampaign(t, seed, *onlyFault, *streamsEvery > 0 && seed%*streamsEvery == 0, trace)
	})
}

func runCampaigns(t *testing.T, count int, workloads ...string) {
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
