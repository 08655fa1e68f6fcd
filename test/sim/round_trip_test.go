//go:build system

package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/roundtrip"
)

var roundTrips = flag.Int("round-trips", 12, "how many random states to back up and restore")

func TestRandomStatesSurviveBackupAndRestore(t *testing.T) {
	first, count := *from, uint64(*roundTrips)
	if *seed != 0 {
		first, count = *seed, 1
	}
	for n := first; n < first+count; n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			backupRoundTrip(t, n)
		})
	}
}

// backupRoundTrip checks that a cluster restored from a backup behaves like the original. Each cluster runs in its own synctest bubble, so
// that the time spent inspecting the original does not pass on the restored cluster's clock.
func backupRoundTrip(t *testing.T, seed uint64) {
	var (
		rng   = rand.New(rand.NewPCG(seed, 5))
		state = roundtrip.Draw(seed, roundtrip.AllFeatures)
		built *roundtrip.Built
		file  []byte
		taken time.Time
		want  roundtrip.Observation
	)
	synctest.Test(t, func(t *testing.T) {
		inRandomCluster(t, rng, func(api restoreNode, broker roundtrip.Broker) {
			built = state.Build(t, broker)
			file, taken = api.must(t, "GET", "/api/warren/backup", ""), time.Now().Round(0)
			built.Disconnect()
			want = built.Observe(t, broker)
		})
	})
	synctest.Test(t, func(t *testing.T) {
		downtime := time.Duration(rng.IntN(2)) * 10 * time.Minute // makes scheduled messages overdue
		time.Sleep(time.Until(taken) + downtime)
		inRandomCluster(t, rng, func(api restoreNode, broker roundtrip.Broker) {
			result, warnings, err := api.restore(t, file, restore.Options{})
			if err != nil {
				t.Fatalf("restore: %v: %+v", err, result)
			}
			for _, d := range roundtrip.Compare(built.Observe(t, broker), want) {
				t.Error(d)
			}
			if t.Failed() {
				t.Logf("restored %v after the backup\n%s%v", downtime, warnings, state)
			}
		})
	})
}

// inRandomCluster calls f with a new cluster of random size. It usually picks one node, because three nodes take much more CPU time.
func inRandomCluster(t *testing.T, rng *rand.Rand, f func(restoreNode, roundtrip.Broker)) {
	size := []int{1, 1, 1, 3}[rng.IntN(4)]
	c := NewCluster(t, rng.Uint64(), size)
	defer c.Close()
	withMQTT(c)
	c.serveHTTP, c.groupsPerNode = true, 3/size
	c.configure = func(cfg *node.Config) { cfg.GroupsPerNode = c.groupsPerNode }
	if rng.IntN(2) == 0 {
		c.limits = shortLogs
	}
	c.Start()
	if c.AwaitReady(time.Minute) && (size == 1 || c.awaitConverged()) {
		host := c.Machines[rng.IntN(size)].host
		f(restoreNode{m: c.Machines[rng.IntN(size)]}, roundtrip.Broker{VHost: "shop", Dial: c.network.Dialer("clients"),
			AMQP: host + amqpPort, MQTT: host + mqttPort, HTTP: host + ":" + workload.HTTPPort, Quiet: 100 * time.Millisecond})
	}
	for _, failure := range c.Failed() {
		t.Error(failure)
	}
	if *seed != 0 {
		t.Log("\n" + c.log.String())
	}
}
