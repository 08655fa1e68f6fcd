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

// original is a random state, with its backup and what clients then observed in the cluster that it was built in.
type original struct {
	state    *roundtrip.State
	built    *roundtrip.Built
	backup   []byte
	taken    time.Time
	observed roundtrip.Observation
}

// buildOriginal uses a synctest bubble of its own, so that the time spent inspecting the original does not pass on a copy's clock.
func buildOriginal(t *testing.T, rng *rand.Rand, state *roundtrip.State) *original {
	o := &original{state: state}
	synctest.Test(t, func(t *testing.T) {
		inRandomCluster(t, rng, func(api restoreNode, broker roundtrip.Broker) {
			o.built = state.Build(t, broker)
			o.backup, o.taken = api.must(t, "GET", "/api/warren/backup", ""), time.Now().Round(0)
			o.built.Disconnect()
			o.observed = o.built.Observe(t, broker)
		})
	})
	return o
}

// compare checks that a copy behaves like the original.
func (o *original) compare(t *testing.T, copied roundtrip.Broker) {
	for _, d := range roundtrip.Compare(o.built.Observe(t, copied), o.observed) {
		t.Error(d)
	}
	if t.Failed() {
		t.Log(o.state)
	}
}

// backupRoundTrip checks that a cluster restored from a backup behaves like the original.
func backupRoundTrip(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 5))
	o := buildOriginal(t, rng, roundtrip.Draw(seed, roundtrip.AllFeatures))
	synctest.Test(t, func(t *testing.T) {
		downtime := time.Duration(rng.IntN(2)) * 10 * time.Minute // makes scheduled messages overdue
		time.Sleep(time.Until(o.taken) + downtime)
		inRandomCluster(t, rng, func(api restoreNode, broker roundtrip.Broker) {
			result, warnings, err := api.restore(t, o.backup, restore.Options{})
			if err != nil {
				t.Fatalf("restore: %v: %+v", err, result)
			}
			if o.compare(t, broker); t.Failed() {
				t.Logf("restored %v after the backup\n%s", downtime, warnings)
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
