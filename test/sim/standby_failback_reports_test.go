//go:build system

package sim

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/standby"
)

func TestFailbackNamesTheQueuesWhoseMessagesItMayRepeat(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		s.fillQueue("emptied", nil)
		s.fillQueue("replaced", nil, "a", "b")
		p.catchUp()
		p.west.kill() // the standby's counters skip at a restart
		p.check(p.awaitWhole())
		p.catchUp()
		heal := p.splitBrain(s) // declares a queue that is never copied
		west := p.west.client()
		for _, name := range []string{"emptied", "replaced"} {
			west.Must(&wire.QueueDelete{Queue: name})
			west.fillQueue(name, nil)
		}
		heal()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		for _, dryRun := range []bool{true, false} {
			warnings := p.requestFailback(p.east, standby.FailbackRequest{DryRun: dryRun}).Warnings
			const want = `may have processed: queue "replaced" in virtual host "/" (up to 2 message(s)). `
			if !slices.ContainsFunc(warnings, func(text string) bool { return strings.Contains(text, want) }) {
				p.Errorf("dry run: %t: the warnings are %q, want %q", dryRun, warnings, want)
			}
		}
		p.expectQueue(p.west, "replaced", "a b")
	})
}

func TestFailbackSaysWhichClusterHasANodeDown(t *testing.T) {
	for side, want := range map[string]string{
		"fenced":      "cannot reach queue group %d of this cluster; start the nodes",
		"new primary": "incomplete: the new primary did not report which messages it has",
	} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			withRegions(t, 3, func(p pairTest) {
				p.follow()
				down, limit := p.west, 20*time.Second // each of its 3 nodes waits 5 s for a leader
				if side == "fenced" {                 // only west has several nodes
					p.expectStatus(p.west, http.MethodPost, "/api/standby/switchover", struct{}{}, http.StatusOK)
					p.east, p.west, limit = p.west, p.east, 15*time.Second
				}
				declare := func() { // not on the first node, which serves the requests
					down.Publisher("single", down.Machines[1]).fillQueue("single", wire.Table{
						"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1), "x-queue-leader-locator": "client-local",
					}, "1")
				}
				if side == "fenced" {
					declare()
					want = fmt.Sprintf(want, groupOf(down.Machines[0], "single").ID)
				}
				p.catchUp()
				heal := p.splitBrain(p.east.client())
				if side != "fenced" {
					declare()
				}
				heal()
				p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
				time.Sleep(5 * time.Second)
				began := time.Now()
				p.requestFailback(p.east, standby.FailbackRequest{DryRun: true})
				if took := time.Since(began); took > 2*time.Second {
					p.Errorf("a dry run took %v of virtual time", took)
				}
				down.Machines[1].Crash()
				began = time.Now()
				response := p.expectStatus(p.east, http.MethodPost, failbackPath, standby.FailbackRequest{}, http.StatusServiceUnavailable)
				if took := time.Since(began); took >= limit || !strings.Contains(response, want) || !strings.Contains(response, "; start ") {
					p.Errorf("got %s after %v, want %q", response, took, want)
				}
			})
		})
	}
}
