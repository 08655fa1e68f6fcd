package sim

import (
	"flag"
	"fmt"
	"testing"
	"testing/synctest"
)

var (
	campaigns = flag.Int("campaigns", defaultCampaigns, "how many campaigns with the workloads of test/chaos to run")
	onlyFault = flag.String("fault", "", "begin every episode of a campaign with this kind of fault")
)

func TestCampaigns(t *testing.T) {
	if *seed != 0 {
		synctest.Test(t, func(t *testing.T) { Campaign(t, *seed, *onlyFault, true) })
		return
	}
	for i := range *campaigns {
		n := *from + uint64(i)
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { Campaign(t, n, *onlyFault, false) })
		})
	}
}
