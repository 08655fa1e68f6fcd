//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby"
)

// followNoPrimaryAdvice checks that doctor, the status and the refusal of failback advise promoting east, and then follows that advice.
func (p pairTest) followNoPrimaryAdvice(failback standby.FailbackRequest) {
	p.Helper()
	time.Sleep(2 * standby.LagLimit)
	type advice struct {
		Cause, Severity, Reason string
		Commands                []remedy.Command
	}
	for _, c := range []region{p.east, p.west} {
		onWest := c.site == p.west.site
		want := fmt.Sprintf("[{[promote --force]  %t lasts} {[failback --yes]  %t lasts}]", onWest, !onWest)
		var doctor struct{ Findings []advice }
		p.check(json.Unmarshal([]byte(p.expectStatus(c, http.MethodGet, "/api/warren/stuck", nil, http.StatusOK)), &doctor))
		if !strings.Contains(fmt.Sprint(doctor.Findings), "{no_primary critical  "+want+"}") {
			p.Errorf("doctor on %s finds %v, want %s", c.site.Name, doctor.Findings, want)
		}
		status := p.status(c)
		if !strings.Contains(status.LastError, "no cluster serves clients") || fmt.Sprint(status.Commands) != want {
			p.Errorf("%s has the error %q and the commands %v, want %s", c.site.Name, status.LastError, status.Commands, want)
		}
		if status.Role == "fenced" {
			var refusal advice
			p.check(json.Unmarshal([]byte(p.expectStatus(c, http.MethodPost, failbackPath, failback, http.StatusConflict)), &refusal))
			if refusal.Reason != status.LastError || fmt.Sprint(refusal.Commands) != want {
				p.Errorf("failback on %s is refused with %+v", c.site.Name, refusal)
			}
		}
	}
	p.expectStatus(p.east, http.MethodPost, "/api/standby/promote", standby.PromoteRequest{Force: true}, http.StatusOK)
	time.Sleep(5 * time.Second) // west learns of the promotion
	p.requestFailback(p.west, failback)
	p.check(p.west.site.CatchUp(p.Context()))
	for _, c := range []region{p.east, p.west} {
		if report := p.expectStatus(c, http.MethodGet, "/api/warren/stuck", nil, http.StatusOK); strings.Contains(report, "standby_not_following") {
			p.Errorf("doctor on %s still reports %s", c.site.Name, report)
		}
	}
}

func (p pairTest) switchToWest() {
	p.Helper()
	p.expectStatus(p.west, http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{}, http.StatusOK)
	p.check(p.east.site.AwaitRole(p.Context(), "standby"))
}

func TestNoPrimaryAfterAForcedBootFromANodeThatMissedTheSwitchover(t *testing.T) {
	withStandby(t, func(p pairTest, _ *Script) {
		stale := p.west.Machines[0]
		for _, m := range p.west.Machines[1:] {
			p.west.network.Cut(stale.host, m.host)
			p.west.network.Cut(m.host, stale.host)
		}
		time.Sleep(30 * time.Second)
		p.check(p.west.site.JSON(p.Context(), 1, http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{Force: true}, nil))
		p.west.Publisher("client", p.west.Machines[1]).fillQueue("orders", nil, "4")
		time.Sleep(standby.LagLimit)
		p.expectQueue(p.east, "orders", "1 2 3 4")
		p.west.Machines[1].Kill()
		p.west.Machines[2].Kill()
		p.forceBoot(p.west)
		p.followNoPrimaryAdvice(standby.FailbackRequest{})
		p.expectQueue(p.west, "orders", "1 2 3 4")
	})
}

func TestNoPrimaryAfterAPromotedStandbyReturnsFromADiskCopy(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		s, west := p.east.client(), p.west.Machines[0]
		s.fillQueue("orders", nil, "1")
		p.follow()
		early := west.copyDisk()
		heal := p.cutLink()
		s.fillQueue("orders", nil, "2")
		p.promote()
		heal()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		west.Kill()
		west.replaceDisk(early)
		p.check(p.awaitWhole())
		p.followNoPrimaryAdvice(standby.FailbackRequest{AcceptDuplicates: true}) // both clusters were promoted
		p.expectQueue(p.west, "orders", "1 2 1")
	})
}

// Only the meta group goes back, so west takes itself for a standby, but its queue has a message from its time as the primary.
func TestNoPrimaryAdviceKeepsWhatTheForgottenPrimaryConfirmed(t *testing.T) {
	for name, promote := range map[string]func(pairTest){"switchover": pairTest.switchToWest, "forced": pairTest.promote} {
		t.Run(name, func(t *testing.T) {
			withSingleNodes(t, func(p pairTest) {
				p.east.client().fillQueue("orders", nil, "1")
				p.follow()
				early := p.west.copyAllDisks()
				promote(p)
				time.Sleep(5 * time.Second)
				heal := p.cutLink()
				p.west.client().fillQueue("orders", nil, "2")
				p.west.revertMeta(p.T, early)
				heal()
				p.followNoPrimaryAdvice(standby.FailbackRequest{AcceptDuplicates: true})
				if got := storedIDs(p.contents(p.east, "")["orders"]); !strings.Contains(got, "1") || !strings.Contains(got, "2") {
					p.Errorf("the queue holds %q", got)
				}
			})
		})
	}
}

// switchUnnoticed makes west the primary, and cuts the link before east learns of that.
func (p pairTest) switchUnnoticed() (heal func()) {
	ended := make(chan error, 1)
	go func() {
		ended <- p.west.site.JSON(p.Context(), 0, http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{}, nil)
	}()
	for p.status(p.west).Role != "primary" {
		time.Sleep(5 * time.Millisecond)
	}
	heal = p.cutLink()
	p.check(<-ended)
	if status := p.status(p.east); status.Role != "fenced" {
		p.Fatalf("the link was cut too late: east has the role %s", status.Role)
	}
	return heal
}

// West is fenced before its follower can notice that its queues have thawed.
func TestFailbackSavesAForgottenPrimaryThatIsFencedAsAStandby(t *testing.T) {
	noticed := func(promote func(pairTest)) func(pairTest) func() {
		return func(p pairTest) func() {
			promote(p)
			time.Sleep(5 * time.Second)
			return p.cutLink()
		}
	}
	for name, promote := range map[string]func(pairTest) (heal func()){
		"switchover": noticed(pairTest.switchToWest), "forced": noticed(pairTest.promote), "unnoticed switchover": pairTest.switchUnnoticed,
	} {
		t.Run(name, func(t *testing.T) {
			withSingleNodes(t, func(p pairTest) {
				p.east.client().fillQueue("orders", nil, "1")
				p.follow()
				early := p.west.copyAllDisks()
				for range 3 { // each start raises the epoch of the queue groups
					p.west.Machines[0].Stop()
					p.check(p.awaitWhole())
					p.catchUp()
				}
				heal := promote(p)
				p.west.client().fillQueue("orders", nil, "2")
				p.west.client().fillQueue("later", nil, "3")
				p.expectStatus(p.east, http.MethodPost, "/api/standby/promote", standby.PromoteRequest{Force: true}, http.StatusOK)
				p.west.Machines[0].Stop()
				heal()
				p.west.revertMeta(p.T, early)
				p.check(p.west.site.AwaitRole(p.Context(), "fenced"))
				p.requestFailback(p.west, standby.FailbackRequest{AcceptDuplicates: true})
				if got := storedIDs(p.contents(p.east, "")["orders"]); !strings.Contains(got, "1") || !strings.Contains(got, "2") {
					p.Errorf("the queue holds %q", got)
				}
				p.catchUp()
				time.Sleep(6 * time.Minute) // longer than the interval of the reconciler's full pass
				if report := p.expectStatus(p.west, http.MethodGet, "/api/warren/stuck", nil, http.StatusOK); !strings.Contains(report, "Queue 'later'") {
					p.Errorf("doctor does not report the orphan: %s", report)
				}
			})
		})
	}
}

// Both clusters remember the interrupted switchover, so only west's queue groups know that it was promoted afterward.
func TestFailbackSavesAStandbyThatGoesBackToItsInterruptedSwitchover(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		p.east.client().fillQueue("orders", nil, "1")
		p.follow()
		heal := p.reopenEast()
		early := p.west.copyAllDisks()
		p.promote()
		p.west.client().fillQueue("orders", nil, "2")
		p.west.Machines[0].Stop()
		heal()
		p.west.revertMeta(p.T, early)
		p.check(p.west.site.AwaitRole(p.Context(), "fenced"))
		p.requestFailback(p.west, standby.FailbackRequest{AcceptDuplicates: true})
		p.expectQueue(p.east, "orders", "1 1 2")
	})
}

// East's meta group is frozen in an epoch that its queue groups have left.
func TestFailbackSavesAPrimaryThatGoesBackToItsAbortedSwitchover(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		p.east.client().fillQueue("orders", nil, "1")
		p.follow()
		heal := p.interruptSwitchover()
		time.Sleep(10 * time.Second)
		early := p.east.copyAllDisks()
		heal()
		p.east.Await(time.Minute, "east serves again", func() bool { return p.status(p.east).Serving })
		heal = p.cutLink()
		p.east.client().fillQueue("orders", nil, "2")
		p.promote()
		p.east.revertMeta(p.T, early)
		heal()
		time.Sleep(10 * time.Second)
		p.requestFailback(p.east, standby.FailbackRequest{AcceptDuplicates: true})
		if got := storedIDs(p.contents(p.west, "")["orders"]); !strings.Contains(got, "1") || !strings.Contains(got, "2") {
			p.Errorf("the queue holds %q", got)
		}
	})
}

// A former primary has messages that no round has written.
func TestAFormerPrimaryWithIdleQueuesFailsBackWithNothing(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		p.east.client().fillQueue("orders", nil, "1")
		p.follow()
		p.switchToWest()
		time.Sleep(10 * time.Second)
		p.east, p.west = p.west, p.east
		p.reopenEast()()
		p.check(p.west.site.AwaitRole(p.Context(), "fenced"))
		p.requestFailback(p.west, standby.FailbackRequest{})
		p.expectQueue(p.east, "orders", "1")
	})
}
