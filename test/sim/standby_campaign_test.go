//go:build system

package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/roundtrip"
)

var (
	standbyCampaigns   = flag.Int("standby-campaigns", 13, "how many campaigns with a warm standby to run")
	standbyScenario    = flag.String("standby-scenario", "", "run only this scenario in the campaigns with a warm standby")
	standbySweepStride = flag.Int("standby-sweep-stride", 6, "promote a standby at every nth step of its catch-up")
	standbyRoundTrips  = flag.Int("standby-round-trips", 3, "how many random states to copy to a standby")
)

// Every third seed injects concurrent faults. The others take the scenarios of an outage in turn, so the first 13 cover them all.
func TestStandbyCampaigns(t *testing.T) {
	var mu sync.Mutex
	var total promotion.Stats
	faulted := 0
	t.Cleanup(func() { // runs after the parallel subtests
		t.Logf("checked %+v", total)
		if err := total.Covered(); err != nil && !t.Failed() && faulted >= 4 {
			t.Error(err)
		}
	})
	count := countTiering(t, 20)
	runSeeds(t, *standbyCampaigns, func(t testing.TB, seed uint64, trace bool) {
		var stats promotion.Stats
		scenario, isOutage := scenarioOf(t, seed)
		if isOutage {
			stats = OutageCampaign(t, seed, scenario, *withTiering, trace)
		} else {
			var tiering TieringStats
			stats, tiering = StandbyCampaign(t, seed/3, isTiered(seed/3), trace)
			count(tiering)
		}
		mu.Lock()
		defer mu.Unlock()
		if total.Add(stats); !isOutage {
			faulted++
		}
	})
}

func scenarioOf(t testing.TB, seed uint64) (s promotion.Scenario, isOutage bool) {
	if *standbyScenario != "" {
		return scenarioNamed(t, *standbyScenario), true
	}
	all := promotion.Scenarios()
	return all[(seed-seed/3-1)%uint64(len(all))], seed%3 != 0
}

func scenarioNamed(t testing.TB, name string) promotion.Scenario {
	all := promotion.Scenarios()
	i := slices.IndexFunc(all, func(s promotion.Scenario) bool { return s.Name == name })
	if i < 0 {
		t.Fatalf("no scenario is named %q; promotion.Scenarios lists them", name)
	}
	return all[i]
}

// A step is one sync of the standby's disk. The sweep ends with the first promotion that follows the complete catch-up.
func TestPromotionAtEachStepOfACatchUp(t *testing.T) {
	for _, name := range []string{"length-limit", "definitions"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stride := *standbySweepStride
			if testtier.Long {
				stride = 1
			}
			for step, ended := stride-1, false; !ended && !t.Failed(); step += stride {
				synctest.Test(t, func(t *testing.T) {
					r := newRegionsOf(t, 1, 1, 1)
					defer r.close(*seed != 0)
					o := r.outage(rand.New(rand.NewPCG(1, 8)), scenarioNamed(t, name))
					o.Interrupt = func() { ended = r.interruptAt(step) }
					if err := o.Run(t.Context()); err != nil {
						t.Errorf("step %d: %v", step, err)
					}
					t.Logf("step %d: caught up: %t, %+v", step, ended, o.Stats())
					if !ended && step > 10*usualSteps {
						t.Errorf("the catch-up has not ended after %d steps", step)
					}
				})
			}
		})
	}
}

// The original is observed where it was built. Its copy is restored from a backup, and observed after a switchover.
func TestRandomStatesSurviveASwitchover(t *testing.T) {
	for n := *from; n < *from+uint64(*standbyRoundTrips); n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			o := buildOriginal(t, rand.New(rand.NewPCG(n, 5)), roundtrip.Draw(n, roundtrip.AllFeatures))
			withRegions(t, 1, func(p pairTest) {
				time.Sleep(time.Until(o.taken))
				p.follow()
				result, _, err := restoreNode{m: p.east.Machines[0]}.restore(p.T, o.backup, restore.Options{})
				if err != nil {
					p.Fatalf("restore: %v: %+v", err, result)
				}
				p.check(p.west.site.Switchover(p.Context()))
				n := p.west.site.Nodes[0]
				west := roundtrip.Broker{VHost: "shop", Dial: p.west.site.Dial, AMQP: n.AMQP, MQTT: n.MQTT, HTTP: n.HTTP, Quiet: 100 * time.Millisecond}
				o.compare(p.T, west)
			})
		})
	}
}

// switchoverSteps describes the steps of a switchover by the first state that shows them.
var switchoverSteps = []struct {
	name      string
	onPrimary bool // which side's status is watched
	role      string
}{
	{name: "requested", role: "standby"},
	{name: "the primary is fenced", onPrimary: true, role: "fenced"},
	{name: "the standby is promoted", role: "primary"},
	{name: "the old primary follows", onPrimary: true, role: "standby"},
}

func TestSwitchoversUnderLoadSurviveAKillAtEachStep(t *testing.T) {
	for _, nodes := range []int{3, 1} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			withRegions(t, nodes, switchTenTimes)
		})
	}
}

// switchTenTimes switches over twice without a fault, and then with a kill on either side at each step.
func switchTenTimes(p pairTest) {
	const ballast = 2 << 20
	k := p.campaign(rand.New(rand.NewPCG(uint64(len(p.west.Machines)), 3)))
	p.check(k.Start(p.Context()))
	p.publishRandom(p.east, "ballast", ballast)
	for i := range 2 + 2*len(switchoverSteps) {
		var kill func()
		if i >= 2 {
			kill = p.killAtStep(k, (i-2)/2, i%2 == i/2%2)
		}
		before := p.linkBytes()
		if err := k.Switchover(p.Context(), nil, kill); err != nil {
			p.Fatalf("switchover %d: %v", i+1, err)
		}
		p.check(k.Standby.CatchUp(p.Context()))
		switch sent := p.linkBytes() - before; {
		case i == 0 && sent < ballast:
			p.Errorf("the first copy of %d random bytes took only %d bytes on the link", ballast, sent)
		case i > 0 && sent > ballast/2:
			p.Errorf("switchover %d took %d bytes on the link, which looks like a full copy of %d bytes", i+1, sent, ballast)
		}
		if kill == nil && k.Pause >= 10*time.Second {
			p.Errorf("switchover %d paused the clients for %v, want less than 10 s", i+1, k.Pause)
		}
	}
	p.check(k.Finish(p.Context()))
	p.check(k.Stats().Covered())
}

// killAtStep returns a function that waits for a step of the switchover, and then kills and restarts the meta leader of one side.
func (p pairTest) killAtStep(k *promotion.Campaign, index int, killPrimary bool) func() {
	step, watched, victim := switchoverSteps[index], k.Standby, p.of(k.Standby)
	if step.onPrimary {
		watched = k.Primary
	}
	if killPrimary {
		victim = p.of(k.Primary)
	}
	return func() {
		for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
			s, err := watched.Status(p.Context(), 0)
			if err == nil && s.Role == step.role && (index > 0 || s.State == "switching") {
				break
			}
			if time.Since(began) > time.Minute {
				p.Errorf("the step %q never showed on %s: %s, error %v", step.name, watched.Name, promotion.Describe(s), err)
				return
			}
		}
		p.logf("step: %s", step.name)
		leader := slices.IndexFunc(victim.Machines, func(m *Machine) bool { return m.Node() != nil && leadsMetaGroup(m) })
		victim.Inject(Fault{Kind: "kill", On: max(leader, 0), For: time.Second})
	}
}
