//go:build system

package sim

import (
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/internal/standby"
)

// moveOrders moves the queue "orders" to another node, and calls during until the move has completed.
func (p pairTest) moveOrders(c region, during func()) {
	p.Helper()
	var q struct {
		Leader string
		Move   moveplan.Status
	}
	read := func() { p.check(c.site.JSON(p.Context(), 0, http.MethodGet, "/api/queues/%2F/orders", nil, &q)) }
	read()
	to := c.Machines[0].Name
	if q.Leader == to {
		to = c.Machines[1].Name
	}
	var plan moveplan.Plan
	p.check(c.site.JSON(p.Context(), 0, http.MethodPut, "/api/warren/queues/%2F/orders/move", moveplan.Request{Node: to}, &plan))
	for q.Move.State = moveplan.Active; q.Move.State == moveplan.Active; read() {
		during()
	}
	if q.Move.State != moveplan.Completed || q.Move.Number != plan.Number {
		p.Fatalf("the move %+v has ended with %+v", plan, q.Move)
	}
	during()
}

func TestBackupsAndAStandbyHaveAQueueThatIsMoving(t *testing.T) {
	withStandby(t, func(p pairTest, _ *Script) {
		p.east.SlowDisks(40 * time.Millisecond) // so that the queue is held for longer than a backup needs to start
		for _, query := range []string{"", "?vhost=%2F&queue=orders", "", "?vhost=%2F&queue=orders"} {
			p.moveOrders(p.east, func() {
				if got := storedIDs(p.contents(p.east, query)["orders"]); got != "1 2 3" {
					p.Errorf("the backup with the query %q holds %q", query, got)
				}
				if s := p.status(p.west); s.LastError != "" {
					p.Errorf("the standby reports the error %q", s.LastError)
				}
			})
		}
		p.catchUp()
		p.expectQueue(p.west, "orders", "1 2 3")
	})
}

func TestFailbackRepeatsNoMessageOfAMovedQueue(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		heal := p.splitBrain(s)
		for _, c := range []region{p.east, p.west} {
			p.moveOrders(c, func() { time.Sleep(100 * time.Millisecond) })
		}
		heal()
		p.check(p.east.site.AwaitRole(p.Context(), "fenced"))
		p.requestFailback(p.east, standby.FailbackRequest{})
		p.expectQueue(p.west, "orders", "1 2 3 6 4 5")
	})
}
