//go:build system

package sim

import (
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// mustHaveTotals checks in each second whether the cluster's queue totals are complete.
func mustHaveTotals(t *testing.T, m *Machine, seconds int, complete bool) {
	t.Helper()
	for second := range seconds {
		var overview struct {
			Totals struct {
				Details struct{ Incomplete bool } `json:"messages_details"`
			} `json:"queue_totals"`
		}
		if mustCall(t, m, http.MethodGet, "/api/overview", "", http.StatusOK, &overview); overview.Totals.Details.Incomplete == complete {
			t.Fatalf("after %d s, incomplete is %t", second, complete)
		}
		time.Sleep(time.Second)
	}
}

func TestAnEmptyGroupLeavesTheQueueTotalsComplete(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		client := c.Publisher("client", m)
		client.fillQueue("orders", nil, "1")
		client.fillQueue("removed", withOneReplica(), "1")
		c.Publisher("other", c.Machines[2]).fillQueue("leaderless", withOneReplica(), "1")
		time.Sleep(3 * time.Second)
		client.Must(&wire.QueueDelete{Queue: "removed"})
		mustHaveTotals(t, m, 35, true)

		c.Machines[2].Stop()
		time.Sleep(15 * time.Second)
		mustHaveTotals(t, m, 3, false)
		client.Must(&wire.QueueDelete{Queue: "leaderless"})
		time.Sleep(2 * time.Second)
		mustHaveTotals(t, m, 15, true)
	})
}
