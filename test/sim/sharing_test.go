//go:build system

package sim

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/moveplan"
)

func TestABacklogAtItsQuotaDoesNotBlockAnotherVirtualHost(t *testing.T) {
	for name, declare := range map[string]wire.QueueDeclare{
		"durable":     {Durable: true},
		"transient":   {},
		"unique jobs": {Durable: true, Arguments: wire.Table{"x-message-deduplication": true, "x-deduplication-scope": "queued"}},
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				m, body := c.Machines[0], strings.Repeat("x", 100)
				c.vhosts = map[string]string{"neighbor": "other"}
				c.change(m, http.MethodPut, "/api/vhosts/other", `{}`)
				c.change(m, http.MethodPut, "/api/permissions/other/guest", `{"configure":".*","write":".*","read":".*"}`)
				c.change(m, http.MethodPut, "/api/vhost-limits/%2F/max-stored-bytes", `{"value":1000}`)
				greedy, neighbor := c.Publisher("greedy", m), c.Publisher("neighbor", m)
				declare.Queue = "q"
				greedy.Must(&declare)
				neighbor.Must(&declare)
				for i := range 15 {
					greedy.mustPublish(&wire.BasicPublish{RoutingKey: "q"}, wire.Properties{MessageID: fmt.Sprint(i)}, body)
				}
				time.Sleep(8 * time.Second)
				neighbor.publishIDs("", "q", nil, numbers(1, 1000)...)
				neighbor.AwaitConfirms(10 * time.Second)
				if greedy.Confirmed() != 10 || neighbor.Confirmed() != 1000 {
					t.Errorf("the virtual host at its quota has %d confirms, and the other one %d", greedy.Confirmed(), neighbor.Confirmed())
				}
			})
		})
	}
}

func TestAQueueWorksWhileOtherMovesHoldAllSlots(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		declareThrough(c, m, "q", 3)
		p, body := c.Publisher("p", m), strings.Repeat("x", 1<<20)
		for range 12 {
			p.PublishTo("q0", body)
			p.PublishTo("q1", body)
			p.AwaitConfirms(time.Minute)
		}
		c.Machines[2].SlowDisk(time.Second) // slows the copies, but not the majorities of the other groups
		// On that disk, a large move either completes or times out. Both free its slot.
		holdsSlot := func(queue string) bool { return queuePlacementAt(t, m, queue).Move.State == moveplan.Active }
		for _, queue := range []string{"q0", "q1", "q2"} {
			mustCall(t, m, http.MethodPut, moveRoute(queue), `{"node":"n3","replicas":1}`, http.StatusOK, nil)
			time.Sleep(100 * time.Millisecond)
		}
		p.PublishTo("q2", numbers(1, 5)...)
		p.AwaitConfirms(time.Second)
		if !holdsSlot("q0") || !holdsSlot("q1") {
			t.Fatal("a slot was free before the publishes were confirmed")
		}
		c.Await(5*time.Minute, "the last move has completed", func() bool {
			time.Sleep(100 * time.Millisecond)
			return queuePlacementAt(t, m, "q2").Move.State == moveplan.Completed
		})
		if holdsSlot("q0") && holdsSlot("q1") {
			t.Error("the last move did not wait for a slot")
		}
		c.Machines[2].SlowDisk(0)
		c.awaitMessages(t, m, "q2", "1 2 3 4 5")
	})
}
