package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/promotion"
)

// standbyFaultTime bounds the duration of a fault. Simulating six nodes is expensive, and a longer fault would outlast the promotion.
const standbyFaultTime = 4 * time.Second

// singleNodeKinds lists the faults that apply to a cluster of one node, and that leave its only copy intact.
var singleNodeKinds = []string{"kill", "powercut", "restart", "slowdisk", "flap", "full", "pause", "freeze"}

// StandbyCampaign promotes two clusters in turn, with a topology and faults generated from seed. It must be called in a synctest bubble.
// With an odd seed, the first standby has one node. One of the two promotions is forced, and the other one may be a switchover.
// With tiering, both clusters offload their streams to one object store, which fails too.
func StandbyCampaign(tb testing.TB, seed uint64, tiering, trace bool) (promotion.Stats, TieringStats) {
	r := newRegions(tb, seed, []int{3, 1}[seed%2])
	defer r.close(trace)
	rng := rand.New(rand.NewPCG(seed, 3))
	for _, c := range []region{r.east, r.west} {
		if rng.IntN(2) == 0 {
			c.limits = shortLogs
		}
		if rng.IntN(2) == 0 { // slow down commits, so that requests overlap
			c.SlowDisks(time.Duration(5+rng.IntN(20)) * time.Millisecond)
		}
	}
	k := r.campaign(rng)
	if tiering {
		r.shareObjectStore(seed, tinySegments)
		k.Tiered = true
	}
	err := r.runCampaign(k, [][]bool{{true, true}, {true, false}, {false, true}}[seed/2%3])
	if err != nil {
		tb.Errorf("seed %d fails: %v", seed, err)
	} else if s := k.Stats(); s.Present == 0 || s.Ordered == 0 {
		tb.Errorf("seed %d has checked nothing: %+v", seed, s)
	}
	return k.Stats(), r.east.objects.Stats()
}

func (r *regions) campaign(rng *rand.Rand) *promotion.Campaign {
	return &promotion.Campaign{
		Primary: r.east.site, Standby: r.west.site, Random: rng, PublishPeriod: 150 * time.Millisecond,
		Began: r.east.log.began, Logf: r.logf, Recover: r.awaitWhole,
	}
}

// runCampaign runs one cycle for each element of forced.
func (r *regions) runCampaign(k *promotion.Campaign, forced []bool) error {
	ctx := context.Background()
	if err := r.awaitWhole(); err != nil {
		return err
	}
	err := k.Start(ctx)
	for _, force := range forced {
		switch {
		case err != nil:
			return err
		case !force:
			err = k.Switchover(ctx, r.drawFaults(k.Random), nil)
		case k.Random.IntN(2) == 0:
			err = k.Force(ctx, r.drawFaults(k.Random), r.cutLink)
		default:
			err = k.Force(ctx, r.drawFaults(k.Random), r.of(k.Primary).kill)
		}
	}
	if err != nil {
		return err
	}
	return k.Finish(ctx)
}

// drawFaults returns a function that injects overlapping faults: at most one in each cluster, one on the link, and one in the object store.
func (r *regions) drawFaults(rng *rand.Rand) func() {
	var faults []func()
	for _, draw := range []func(*rand.Rand) func(){r.east.drawFault, r.west.drawFault, r.drawLinkFault} {
		if delay, inject := upTo(rng, 2*time.Second), draw(rng); rng.IntN(2) == 0 {
			faults = append(faults, func() {
				time.Sleep(delay)
				inject()
			})
		}
	}
	if r.east.objects != nil {
		faults = append(faults, r.east.drawStoreFault(r.storeFaults, standbyFaultTime))
	}
	return func() {
		var running sync.WaitGroup
		for _, f := range faults {
			running.Go(f)
		}
		running.Wait()
	}
}

func (c region) drawFault(rng *rand.Rand) func() {
	kind := drawKind(rng)
	for strings.HasPrefix(kinds[kind].name, "long") || (len(c.Machines) == 1 && !slices.Contains(singleNodeKinds, kinds[kind].name)) {
		kind = drawKind(rng)
	}
	f := drawFault(rng, kind, 0, len(c.Machines))
	f.For = min(f.For, standbyFaultTime)
	return func() {
		defer c.faults.begin()() // an idle node need not notice a failed disk; see failDisk
		c.Inject(f)
	}
}

func (r *regions) drawLinkFault(rng *rand.Rand) func() {
	duration, latency := 200*time.Millisecond+upTo(rng, standbyFaultTime), regionLatency+upTo(rng, time.Second)
	return []func(){
		func() {
			defer r.cutLink()()
			time.Sleep(duration)
		},
		func() {
			r.logf("the link is slow: %v", latency)
			r.delayLink(latency)
			time.Sleep(duration)
			r.delayLink(regionLatency)
		},
		func() {
			for range 5 {
				r.resetLink()
				time.Sleep(duration / 5)
			}
		},
	}[rng.IntN(3)]
}
