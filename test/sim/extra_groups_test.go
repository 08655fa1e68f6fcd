//go:build system

package sim

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/node"
)

// importWithTwoReplicas imports queues whose names are the prefix and a number.
func importWithTwoReplicas(t *testing.T, m *Machine, prefix string, count int, arguments string) {
	t.Helper()
	var queues []string
	for i := range count {
		queues = append(queues, fmt.Sprintf(`{"name":"%s%d","durable":true,"replicas":2,"arguments":{%s}}`, prefix, i, arguments))
	}
	restoreNode{m: m}.must(t, http.MethodPost, "/api/definitions/%2F", `{"queues":[`+strings.Join(queues, ",")+`]}`)
}

func TestQueuesWithAnotherReplicaCountArePlacedLikeTheOthers(t *testing.T) {
	for _, x := range []struct {
		name, prefix, arguments string
		count, groups           int
		led                     []int
	}{
		{"a group has room", "q", "", 3, 1, []int{0, 0, 3}},
		{"a group is full", "q", "", 4, 2, []int{0, 0, 4}},
		{"all groups are full", "q", "", 14, 4, []int{0, 0, 14}},
		{"one balanced queue", "q", `"x-queue-leader-locator":"balanced"`, 1, 1, []int{0, 0, 1}},
		{"balanced", "q", `"x-queue-leader-locator":"balanced"`, 6, 3, []int{2, 2, 2}},
		{"streams", "q", `"x-queue-type":"stream"`, 5, 4, []int{0, 0, 5}},
		{"partitions", "orders-", `"x-queue-type":"stream"`, 12, 12, []int{4, 4, 4}},
	} {
		t.Run(x.name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				m := c.Machines[0]
				c.Connect("declarer", m).Must(&wire.ExchangeDeclare{Exchange: "orders", Type: "direct", Durable: true})
				before := len(m.Node().Status().Groups)
				importWithTwoReplicas(t, m, x.prefix, x.count, x.arguments)
				if used, added := groupsInUse(c), len(m.Node().Status().Groups)-before; used != x.groups || added != used {
					t.Errorf("the queues are in %d of %d new groups, want %d", used, added, x.groups)
				}
				time.Sleep(15 * time.Second)
				mustLead(t, c, x.prefix, x.led...)
			}, func(c *Cluster) { c.configure = func(cfg *node.Config) { cfg.QueuesPerGroup = 3 } })
		})
	}
}

// An import declares its queues concurrently.
func TestAnImportSpreadsStreamsWithTheDefaultReplicaCount(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		var queues []string
		for i := range 4 {
			queues = append(queues, fmt.Sprintf(`{"name":"s%d","durable":true,"arguments":{"x-queue-type":"stream"}}`, i))
		}
		restoreNode{m: c.Machines[0]}.must(t, http.MethodPost, "/api/definitions/%2F", `{"queues":[`+strings.Join(queues, ",")+`]}`)
		if used := groupsInUse(c); used != 4 {
			t.Errorf("the streams are in %d groups, want 4", used)
		}
	})
}

func TestNoExtraGroupHasFewerReplicasThanTheExistingOne(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		client, five := c.Publisher("client", c.Machines[0]), wire.Table{"x-queue-type": "stream", "x-initial-cluster-size": int32(5)}
		client.fillQueue("a", five, "1")
		c.Machines[4].Kill()
		time.Sleep(15 * time.Second)
		client.fillQueue("b", five, "1")
		if counts := replicaCounts(t, c.Machines[0]); counts != "a:5 b:5" {
			t.Errorf("the replica counts are %s", counts)
		}
	}, fiveNodes)
}

func TestAStandbySpreadsTheGroupsOfAnotherReplicaCount(t *testing.T) {
	t.Parallel()
	withRegions(t, 3, func(p pairTest) {
		for i, m := range p.east.Machines {
			importWithTwoReplicas(p.T, m, fmt.Sprint("q", i), 2, "")
		}
		p.follow()
		p.catchUp()
		groups, led := groupsOfQueues(p.west.Cluster)
		if groupsInUse(p.west.Cluster) != 3 || len(led) != 3 || groups["q10"] != groups["q11"] {
			p.Errorf("the copies are in the groups %v, and the nodes lead %v", groups, led)
		}
	})
}
