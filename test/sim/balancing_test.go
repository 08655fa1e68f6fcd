//go:build system

package sim

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
)

// costlyMessages is an option for directed(). It makes one message per second a load of 0.1.
func costlyMessages(c *Cluster) { c.messageCost = 100 * time.Millisecond }

// groupsOfQueues returns the group of each queue, and the number of queues that each node should lead.
func groupsOfQueues(c *Cluster) (groups map[string]uint64, led map[string]int) {
	status := c.Machines[0].Node().Status()
	groups, led = make(map[string]uint64), make(map[string]int)
	for _, q := range status.Queues {
		groups[q.Name] = q.Group
		led[status.Groups[slices.IndexFunc(status.Groups, func(g control.Group) bool { return g.ID == q.Group })].Preferred]++
	}
	return groups, led
}

func groupsInUse(c *Cluster) int {
	groups, _ := groupsOfQueues(c)
	return len(slices.Compact(slices.Sorted(maps.Values(groups))))
}

func TestBalancingSpreadsASkewedLoadOverOldAndNewNodesAndThenRests(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		const queues = 8
		declareThrough(c, c.Machines[0], "q", queues)
		time.Sleep(time.Minute)
		if used := groupsInUse(c); used != 1 {
			t.Fatalf("the quiet queues are in %d groups, want 1", used)
		}
		publisher, sent := c.Publisher("client", c.Machines[0]), 0
		// Each queue gets a load of 0.3. The function returns once no queue has moved for 90 s.
		loadUntilSteady := func() (led []int) {
			last, _ := groupsOfQueues(c)
			for began, changed := time.Now(), time.Now(); time.Since(changed) < 90*time.Second; time.Sleep(time.Second) {
				for i := range queues {
					publisher.PublishTo(fmt.Sprint("q", i), "a", "b", "c")
				}
				sent += 3
				if now, _ := groupsOfQueues(c); !maps.Equal(now, last) {
					last, changed = now, time.Now()
				}
				if time.Since(began) > 15*time.Minute {
					t.Fatal("a steady load keeps causing moves")
				}
			}
			_, byNode := groupsOfQueues(c)
			return slices.Sorted(maps.Values(byNode))
		}
		if led := loadUntilSteady(); len(led) != 3 || led[0] < 2 {
			t.Fatalf("three nodes lead %v queues", led)
		}
		c.Spare().Start()
		if led := loadUntilSteady(); len(led) != 4 || led[3] > 3 {
			t.Fatalf("four nodes lead %v queues", led)
		}
		publisher.AwaitConfirms(10 * time.Second)
		for i := range queues {
			reply, err := publisher.Call(&wire.QueueDeclare{Queue: fmt.Sprint("q", i), Passive: true})
			if err != nil || int(reply.(*wire.QueueDeclareOk).MessageCount) != sent {
				t.Errorf("queue %d: %+v, %v; want %d messages", i, reply, err, sent)
			}
		}
	}, costlyMessages)
}

// A slow network saturates the group, although no goroutine is busy.
func TestAQuietQueueLeavesAGroupThatAnImportSaturates(t *testing.T) {
	t.Run("the default replica count", func(t *testing.T) { checkEvacuation(t, 3) })
	t.Run("a count that has only one group", func(t *testing.T) { checkEvacuation(t, 2) })
}

// declareWithReplicas declares the queues q0, q1 and so on through the first node.
func declareWithReplicas(c *Cluster, count int, replicas int32) {
	client := c.Connect("declarer", c.Machines[0])
	for i := range count {
		client.Must(&wire.QueueDeclare{Queue: fmt.Sprint("q", i), Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": replicas}})
	}
}

func checkEvacuation(t *testing.T, replicas int32) {
	directed(t, func(t *testing.T, c *Cluster) {
		const commit = 500 * time.Millisecond
		declareWithReplicas(c, 3, replicas) // the import, a quiet queue and an idle one
		before, _ := groupsOfQueues(c)
		defer c.delayClass(c.linksFrom(0), appends, commit)()
		bulk, quiet, sent := c.Publisher("import", c.Machines[0]), c.Publisher("client", c.Machines[0]), 0
		body := strings.Repeat("x", 600<<10)
		for began := time.Now(); time.Since(began) < 75*time.Second; sent++ {
			bulk.PublishTo("q0", body, body)
			quiet.PublishTo("q1", "a", "b", "c") // more messages than the import, but fewer bytes
			bulk.AwaitConfirms(time.Minute)
		}
		after, _ := groupsOfQueues(c)
		if after["q0"] != before["q0"] || after["q1"] == before["q1"] || after["q2"] != before["q2"] {
			t.Errorf("the groups have changed from %v to %v, but only q1 should move", before, after)
		}
		quiet.AwaitConfirms(time.Minute)
		if reply, err := quiet.Call(&wire.QueueDeclare{Queue: "q1", Passive: true}); err != nil || int(reply.(*wire.QueueDeclareOk).MessageCount) != 3*sent {
			t.Errorf("the quiet queue: %+v, %v; want %d messages", reply, err, 3*sent)
		}
	})
}

func TestRebalancePreviewsAndPacks(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		var report struct {
			Complete     bool
			QueuesToMove int `json:"queues_to_move"`
			Nodes        []struct{ Queues int }
		}
		rebalance := func(body string) {
			report.QueuesToMove = 0
			mustCall(t, c.Machines[1], http.MethodPost, "/api/warren/rebalance", body, http.StatusOK, &report)
		}
		// With room for only two queues in a group, six queues use three groups. One of each group is then deleted.
		declareThrough(c, c.Machines[0], "q", 6)
		c.Connect("client", c.Machines[0]).Must(&wire.QueueDelete{Queue: "q0"}, &wire.QueueDelete{Queue: "q2"}, &wire.QueueDelete{Queue: "q4"})
		if rebalance(`{"dry_run":true}`); fmt.Sprint(report.Nodes) != "[{1} {1} {1}]" {
			t.Errorf("the preview is %+v", report)
		}
		if rebalance(`{"pack":true,"dry_run":true}`); report.QueuesToMove != 1 || groupsInUse(c) != 3 {
			t.Errorf("the preview of packing is %+v, and %d groups are in use", report, groupsInUse(c))
		}
		if rebalance(`{"pack":true}`); !report.Complete || groupsInUse(c) != 2 {
			t.Errorf("packing reports %+v, and %d groups are in use", report, groupsInUse(c))
		}
		mustKeepLeading(t, c, "q", 0, 0, 3)
	}, func(c *Cluster) { c.configure = func(cfg *node.Config) { cfg.QueuesPerGroup = 2 } })
}

func TestAPolicyAddsReplicasOnlyToItsQueuesAndRemovesNone(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		setSize := func(name, pattern string, priority, size int) {
			body := fmt.Sprintf(`{"pattern":%q,"priority":%d,"definition":{"target-group-size":%d}}`, pattern, priority, size)
			mustCall(t, c.Machines[1], http.MethodPut, "/api/policies/%2F/"+name, body, http.StatusCreated, nil)
			time.Sleep(10 * time.Second)
		}
		setSize("cheap", "^q", 0, 1)
		declareThrough(c, c.Machines[0], "q", 8)
		setSize("two", "^q[0-5]", 1, 2)
		setSize("three", "^q0", 2, 3)
		setSize("one", "^q1", 2, 1)
		var queues []struct{ Members []string }
		mustCall(t, c.Machines[0], http.MethodGet, "/api/queues", "", http.StatusOK, &queues)
		var sizes []int
		for _, q := range queues {
			sizes = append(sizes, len(q.Members))
		}
		if want := []int{3, 2, 2, 2, 2, 2, 1, 1}; !slices.Equal(sizes, want) {
			t.Errorf("the queues have %v replicas, want %v", sizes, want)
		}
		mustLead(t, c, "q", 0, 0, 8)
	})
}
