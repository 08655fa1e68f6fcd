//go:build system

package sim

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/moveplan"
)

type queuePlacement struct {
	Leader   string
	Members  []string
	Group    uint64
	Pinned   bool
	Messages int
	Move     moveplan.Status
}

func queuePlacementAt(t *testing.T, m *Machine, queue string) (p queuePlacement) {
	t.Helper()
	mustCall(t, m, http.MethodGet, "/api/queues/%2F/"+queue, "", http.StatusOK, &p)
	return p
}

func moveRoute(queue string) string { return "/api/warren/queues/%2F/" + queue + "/move" }

func mustRefuseMove(t *testing.T, m *Machine, queue, fields, reason string) {
	t.Helper()
	for _, body := range []string{`{"dry_run":true,` + fields + `}`, `{` + fields + `}`} {
		if r := m.request(http.MethodPut, moveRoute(queue), body); r.Code != http.StatusBadRequest || !strings.Contains(r.Body.String(), reason) {
			t.Errorf("moving %s with %s: %d %s, want 400 with %q", queue, body, r.Code, r.Body, reason)
		}
	}
	if move := queuePlacementAt(t, m, queue).Move; move.State == moveplan.Active {
		t.Errorf("a refused request has started %+v", move)
	}
}

// moveByRequest moves a queue through the HTTP API, and waits for the move to complete.
func moveByRequest(t *testing.T, c *Cluster, queue, body string) (plan moveplan.Plan, now queuePlacement) {
	t.Helper()
	mustCall(t, c.Machines[0], http.MethodPut, moveRoute(queue), body, http.StatusOK, &plan)
	c.Await(30*time.Second, "the move has completed", func() bool { return queuePlacementAt(t, c.Machines[0], queue).Move.State == moveplan.Completed })
	time.Sleep(2 * time.Second)
	return plan, queuePlacementAt(t, c.Machines[0], queue)
}

func fillForMove(c *Cluster, queue string) {
	durable(c, queue, 0)
	p := c.Publisher("p", c.Machines[0])
	p.PublishTo(queue, numbers(1, 5)...)
	p.AwaitConfirms(5 * time.Second)
}

func TestMoveQueueIsRefusedWithTheReason(t *testing.T) {
	var free atomic.Uint64
	free.Store(1 << 40)
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		fillForMove(c, "q")
		c.Connect("owner", m).Must(&wire.QueueDeclare{Queue: "own", Exclusive: true})
		mustCall(t, m, http.MethodPut, "/api/queues/%2F/s", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`, http.StatusCreated, nil)
		mustRefuseMove(t, m, "s", `"node":"n2"`, "it is a stream")
		mustRefuseMove(t, m, "own", `"node":"n2"`, "it is not replicated")
		mustRefuseMove(t, m, "q", `"node":"n9"`, "not a member")
		mustRefuseMove(t, m, "q", `"node":"n2","group":999`, "does not lead a queue group 999")
		mustRefuseMove(t, m, "q", `"node":"n2","replicas":5`, "it needs 5 replicas")

		const policy = "/api/policies/%2F/three"
		mustCall(t, m, http.MethodPut, policy, `{"pattern":"^q$","definition":{"target-group-size":3}}`, http.StatusCreated, nil)
		mustRefuseMove(t, m, "q", `"node":"n2","replicas":1`, "target-group-size of 3")
		mustCall(t, m, http.MethodDelete, policy, "", http.StatusNoContent, nil)

		free.Store(1<<30 + 10)
		time.Sleep(20 * time.Second)
		mustRefuseMove(t, m, "q", `"node":"n2"`, "node n3 needs")
		durable(c, "traces", 0)
		p := c.Publisher("traces", m)
		for range 20 {
			p.mustPublish(&wire.BasicPublish{RoutingKey: "traces"}, wire.Properties{Headers: wire.Table{"trace": strings.Repeat("x", 50_000)}}, "1")
		}
		p.AwaitConfirms(5 * time.Second)
		free.Store(1<<30 + 48<<20 + 500_000) // the limit, the margin, and half of the headers
		time.Sleep(20 * time.Second)
		mustCall(t, m, http.MethodPut, moveRoute("q"), `{"node":"n2","dry_run":true}`, http.StatusOK, nil)
		mustRefuseMove(t, m, "traces", `"node":"n2"`, "node n3 needs")
		free.Store(1 << 40)
		time.Sleep(20 * time.Second)

		durable(c, "single", 0)
		moveByRequest(t, c, "single", `{"node":"n3","replicas":1}`)
		mustCall(t, m, http.MethodPut, "/api/warren/nodes/n2/maintenance", "", http.StatusNoContent, nil)
		mustRefuseMove(t, m, "q", `"node":"n2"`, "node n2 is drained")
		mustCall(t, m, http.MethodDelete, "/api/warren/nodes/n2/maintenance", "", http.StatusNoContent, nil)

		c.Machines[2].Kill()
		time.Sleep(20 * time.Second)
		mustRefuseMove(t, m, "q", `"node":"n3"`, "node n3 is down")
		mustRefuseMove(t, m, "q", `"node":"n2"`, "free disk space of node n3")
		mustRefuseMove(t, m, "single", `"node":"n2"`, "has no majority")
	}, func(c *Cluster) {
		limit, err := alarm.ParseDiskFreeLimit("1GiB")
		if err != nil {
			c.tb.Fatal(err)
		}
		c.configure = func(cfg *node.Config) {
			if cfg.Name == "n3" {
				cfg.DiskFreeLimit = limit
				cfg.World.Resources = func(...string) alarm.Resources { return adjustableDisk{free: &free} }
			}
		}
	})
}

func TestMoveQueueSeparatesQueuesAndChangesReplicasOnlyOnRequest(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		fillForMove(c, "a")
		fillForMove(c, "b")
		groups := len(m.Node().Status().Groups)
		mustCall(t, m, http.MethodPut, moveRoute("a"), `{"node":"n2","replicas":1,"dry_run":true}`, http.StatusOK, nil)
		if a := queuePlacementAt(t, m, "a"); a.Pinned || a.Move.Number != 0 || len(m.Node().Status().Groups) != groups {
			t.Errorf("a dry run has changed the cluster: %+v", a)
		}
		_, a := moveByRequest(t, c, "a", `{"node":"n2"}`)
		_, b := moveByRequest(t, c, "b", `{"node":"n2"}`)
		if a.Leader != "n2" || b.Leader != "n2" || a.Group == b.Group || !a.Pinned || len(a.Members) != 3 || a.Messages != 5 {
			t.Errorf("after two moves to n2: %+v and %+v", a, b)
		}
		if _, now := moveByRequest(t, c, "b", `{"node":"n2","separate":true}`); now.Leader != "n2" || now.Group == b.Group || now.Group == a.Group {
			t.Errorf("after separating from group %d, beside %d: %+v", b.Group, a.Group, now)
		}
		plan, a := moveByRequest(t, c, "a", `{"node":"n3","replicas":1}`)
		if len(plan.Warnings) != 1 || len(a.Members) != 1 || a.Leader != "n3" || a.Messages != 5 {
			t.Errorf("with one replica: %+v, %+v", plan, a)
		}
		mustRefuseMove(t, m, "b", fmt.Sprintf(`"node":"n3","group":%d`, a.Group), "would lower its replica count from 3 to 1")
		if _, a = moveByRequest(t, c, "a", `{"node":"n1"}`); len(a.Members) != 1 || a.Leader != "n1" || a.Messages != 5 {
			t.Errorf("a move has not kept the one replica: %+v", a)
		}
	})
}

func TestCanceledMoveLeavesTheQueueInItsGroup(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		fillForMove(c, "q")
		before := queuePlacementAt(t, m, "q")
		c.Machines[2].SlowDisk(300 * time.Millisecond) // slows the copy, but not the meta group's majority
		mustCall(t, m, http.MethodPut, moveRoute("q"), `{"node":"n3","replicas":1}`, http.StatusOK, nil)
		var active []struct{ Queue string }
		if mustCall(t, m, http.MethodGet, "/api/warren/moves", "", http.StatusOK, &active); len(active) != 1 || active[0].Queue != "q" {
			t.Errorf("active moves: %+v", active)
		}
		mustCall(t, m, http.MethodDelete, moveRoute("q"), "", http.StatusNoContent, nil)
		c.Machines[2].SlowDisk(0)
		time.Sleep(10 * time.Second)
		if now := queuePlacementAt(t, m, "q"); now.Group != before.Group || now.Pinned || now.Move.State != moveplan.Canceled || now.Move.Failure != "" {
			t.Errorf("after the cancellation: %+v", now)
		}
		k := c.Connect("k", c.Machines[1])
		k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got := k.Deliveries(5, 10*time.Second); got != "1 2 3 4 5" {
			t.Errorf("the queue has %q", got)
		}
	})
}

func TestTheGroupThatAMoveCreatesIsNotReportedAsLeaderless(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		fillForMove(c, "q")
		mustCall(t, m, http.MethodPut, moveRoute("q"), `{"node":"n3","replicas":2}`, http.StatusOK, nil)
		for began := time.Now(); queuePlacementAt(t, m, "q").Move.State != moveplan.Completed; time.Sleep(50 * time.Millisecond) {
			var groups []struct {
				ID    uint64
				State string
			}
			mustCall(t, m, http.MethodGet, "/api/warren/groups", "", http.StatusOK, &groups)
			if groups[0].State == "no leader" || time.Since(began) > 30*time.Second { // the worst state comes first
				t.Fatalf("%v after the move began, the groups are %+v", time.Since(began), groups)
			}
		}
	})
}
