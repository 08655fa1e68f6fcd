//go:build system

package sim

import (
	"context"
	"flag"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/test/chaos/workload"
)

var streamRoundTrips = flag.Int("stream-round-trips", 1, "how many campaigns with the streams workload to back up and restore")

// The streams workload runs through a fault, and is then audited twice: in its own cluster, and in one that is restored from a backup. Both
// audits go into one history, so the checks compare the offsets, bytes, times, publishing IDs and stored offsets of the two clusters.
func TestStreamsKeepTheirOffsetsInABackup(t *testing.T) {
	runSeeds(t, *streamRoundTrips, func(tb testing.TB, seed uint64, trace bool) {
		c := newStreamCluster(tb, seed, 3)
		defer c.Close()
		if isTiered(seed) { // the restored cluster has no object store
			c.objects = newObjectStore(seed)
		}
		episodes, err := drawSeamEpisodes(rand.New(rand.NewPCG(seed, 3)), len(c.Machines), *onlyFault, true)
		if err != nil {
			tb.Fatal(err)
		}
		summary := c.campaign(seed, func(ctx context.Context, k *campaign) {
			if k.recover(ctx) && k.inject(ctx, episodes[0]) && k.recover(ctx) {
				k.tiering.audit(ctx)
				k.afterClients = func() { auditRestoredStreams(tb.(*testing.T), k, seed) }
			}
		})
		c.report(seed, summary, trace)
	})
}

func newStreamCluster(tb testing.TB, seed uint64, machines int) *Cluster {
	c := NewCluster(tb, seed, machines)
	c.protocols, c.serveHTTP, c.stallTimeout, c.groupsPerNode = []string{workload.Streams}, true, scheduleStallTimeout, 1
	c.configure = func(cfg *node.Config) { cfg.GroupsPerNode = c.groupsPerNode }
	return c
}

func auditRestoredStreams(t *testing.T, k *campaign, seed uint64) {
	file := restoreNode{m: k.c.Machines[0]}.must(t, "GET", "/api/warren/backup", "")
	restored := newStreamCluster(t, seed, 1)
	defer restored.Close()
	restored.Start()
	if restored.AwaitReady(time.Minute) {
		m := restored.Machines[0]
		result, warnings, err := restoreNode{m: m}.restore(t, file, restore.Options{})
		if err != nil {
			t.Fatalf("restore: %v: %+v\n%s", err, result, warnings)
		}
		original := k.clients.Dial
		defer func() { k.clients.Dial = original }()
		k.clients.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
			_, port, err := net.SplitHostPort(addr)
			if err != nil {
				return nil, err
			}
			return restored.network.Dialer("clients")(ctx, net.JoinHostPort(m.host, port))
		}
		if err := k.clients.AuditStreams(t.Context()); err != nil {
			k.c.failure("after the restore: %v", err)
		}
	}
	for _, failure := range restored.Failed() {
		k.c.failure("in the restored cluster: %s", failure)
	}
}
