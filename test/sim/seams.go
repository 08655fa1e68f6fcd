package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
)

const (
	// seamSegmentBytes is very small, so that even the few messages of a seam campaign fill several segments.
	seamSegmentBytes = 64 << 10
	// seamWarmUp lets the queues fill before the first fault.
	seamWarmUp = 1600 * time.Millisecond
)

// SeamOptions select the optional parts of a seam campaign.
type SeamOptions struct {
	Fault   string // if set, every episode begins with a fault of this kind
	Streams bool   // the streams workload runs too
	Tiering bool   // all streams are tiered, and their object store fails
}

// SeamCampaign runs one round of the feature interaction ("seam") workload, with faults generated from seed. It must be called in a
// synctest bubble. Every eighth seed uses five nodes. The job queues run too, and one of their backups is restored afterward.
func SeamCampaign(tb testing.TB, seed uint64, o SeamOptions, trace bool) (history.MoveStats, TieringStats) {
	c := runSeamCluster(tb, seed, o, trace)
	if c.jobBackup != nil {
		if err := checkRestoredJobs(tb, seed, c.jobBackup); err != nil {
			tb.Errorf("seed %d fails after a restore: %v", seed, err)
		}
	}
	return c.moves, c.objects.Stats()
}

// runSeamCluster returns the closed cluster.
func runSeamCluster(tb testing.TB, seed uint64, o SeamOptions, trace bool) *Cluster {
	machines := 3
	if seed%8 == 0 {
		machines = 5
	}
	c := NewCluster(tb, seed, machines)
	defer c.Close()
	rng := rand.New(rand.NewPCG(seed, 3))
	c.protocols, c.serveHTTP, c.stallTimeout = []string{workload.Seams, workload.Health, workload.Moves}, true, scheduleStallTimeout
	if o.Tiering {
		c.objects = newObjectStore(seed)
	}
	if o.Streams {
		c.protocols = append(c.protocols, workload.Streams)
	}
	c.groupsPerNode = 1 // makes queues share groups, and avoids simulating idle groups
	c.pollPeriod = 500 * time.Millisecond
	c.configure = func(cfg *node.Config) {
		host := cfg.Listen[:len(cfg.Listen)-len(amqpPort)]
		cfg.Protocols.STOMP.Listen, cfg.Protocols.MQTT.Listen = host+":"+workload.STOMPPort, host+mqttPort
		cfg.GroupsPerNode, cfg.World.Segments = c.groupsPerNode, seamSegmentBytes
		if o.Tiering && !o.Streams {
			cfg.World.SegmentLimits = tinySegments
		}
	}
	if rng.IntN(2) == 0 {
		c.limits = shortLogs
	}
	if rng.IntN(2) == 0 { // slow down commits, so that requests overlap
		for _, m := range c.Machines {
			m.SlowDisk(time.Duration(5+rng.IntN(30)) * time.Millisecond)
		}
	}
	episodes, err := drawSeamEpisodes(rng, machines, o.Fault, o.Streams)
	if err != nil {
		tb.Fatal(err)
	}
	c.runCampaign(seed, episodes, trace)
	return c
}

// startSeams starts a round of the feature interaction ("seam") workload and the job queues, if the campaign includes that workload.
func (k *campaign) startSeams(ctx context.Context) (audit func()) {
	if !slices.Contains(k.c.protocols, workload.Seams) {
		return func() {}
	}
	round, err := k.clients.StartSeamRound(ctx, 1)
	if err != nil {
		k.c.failure("%v", err)
		return func() {}
	}
	jobs, err := k.clients.StartJobRound(ctx)
	if err != nil {
		k.c.failure("%v", err)
	}
	time.Sleep(seamWarmUp)
	return func() {
		var audits sync.WaitGroup
		defer audits.Wait()
		if jobs != nil {
			audits.Go(func() {
				jobs.Audit(ctx)
				k.c.jobBackup = jobs.Backup
			})
		}
		if err := round.Audit(ctx); err != nil {
			k.c.failure("%v", err)
		}
	}
}
