package sim

import (
	"flag"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/test/chaos/workload"
)

var (
	campaigns         = flag.Int("campaigns", defaultCampaigns, "how many campaigns with the AMQP workloads of test/chaos to run")
	protocolCampaigns = flag.Int("protocol-campaigns", defaultProtocolCampaigns, "how many campaigns with the STOMP and MQTT workloads to run")
	onlyFault         = flag.String("fault", "", "begin every episode of a campaign with this kind of fault")
)

func TestCampaigns(t *testing.T) { runCampaigns(t, *campaigns, workload.AMQP) }

func TestProtocolCampaigns(t *testing.T) {
	runCampaigns(t, *protocolCampaigns, workload.STOMP, workload.MQTT)
}

func runCampaigns(t *testing.T, count int, protocols ...string) {
	if *seed != 0 {
		synctest.Test(t, func(t *testing.T) { Campaign(t, *seed, *onlyFault, protocols, true) })
		return
	}
	for i := range count {
		n := *from + uint64(i)
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { Campaign(t, n, *onlyFault, protocols, false) })
		})
	}
}
