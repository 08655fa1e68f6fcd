//go:build system

package sim

import (
	"flag"
	"testing"
)

var balancerCampaigns = flag.Int("balancer-campaigns", 1, "how many campaigns with faults during an automatic move to run")

func TestBalancerCampaigns(t *testing.T) {
	runSeeds(t, *balancerCampaigns, func(t testing.TB, seed uint64, trace bool) { BalancerCampaign(t, seed, *onlyFault, trace) })
}
