//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/standby"
)

func TestAStandbyWhoseMetaGroupHasGoneBackStillChecksItsPrimary(t *testing.T) {
	for name, primaryToo := range map[string]bool{"intact primary": false, "reverted primary": true} {
		t.Run(name, func(t *testing.T) {
			withSingleNodes(t, func(p pairTest) {
				east := p.east.Machines[0]
				s := p.east.client()
				s.fillQueue("orders", nil, "1")
				p.follow()
				earlyWest := p.west.copyAllDisks()
				s.fillQueue("orders", nil, "2")
				earlyEast := east.copyDisk()
				s.fillQueue("orders", nil, "3")
				p.catchUp()

				heal := p.cutLink()
				east.Kill()
				if primaryToo {
					east.replaceDisk(earlyEast)
				}
				p.west.revertMeta(p.T, earlyWest)
				time.Sleep(time.Minute)
				p.check(p.awaitWhole())
				p.east.client().fillQueue("orders", nil, "4", "5")
				heal()
				time.Sleep(30 * time.Second)

				report := p.expectStatus(p.west, http.MethodGet, "/api/warren/stuck", nil, http.StatusOK)
				if !strings.Contains(report, "standby_went_back") || strings.Contains(report, "primary_went_back") != primaryToo {
					p.Errorf("doctor reports %s", report)
				}
				if !primaryToo {
					p.expectQueue(p.west, "orders", "1 2 3 4 5")
					return
				}
				p.expectQueue(p.west, "orders", "1 2 3")
				p.expectStopped("history does not contain")
				p.promote()
				p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
				p.requestFailback(p.east, standby.FailbackRequest{})
				p.expectQueue(p.west, "orders", "1 2 3 4 5")
			})
		})
	}
}
