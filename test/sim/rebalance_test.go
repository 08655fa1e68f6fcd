//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// fiveNodes is an option for directed(). It selects a five-node cluster.
func fiveNodes(c *Cluster) {
	for len(c.Machines) < 5 {
		m := c.machine(len(c.Machines))
		c.Machines = append(c.Machines, m)
		c.delay(m, linkLatency)
	}
}

// mustCall sends a request to a node's HTTP API. If result is not nil, it receives the decoded response.
func mustCall(t testing.TB, m *Machine, method, path, body string, code int, result any) {
	t.Helper()
	response := m.request(method, path, body)
	if response.Code != code {
		t.Fatalf("%s %s: %d %s, want %d", method, path, response.Code, response.Body, code)
	}
	if result != nil {
		if err := json.Unmarshal(response.Body.Bytes(), result); err != nil {
			t.Fatal(err)
		}
	}
}

func declareThrough(c *Cluster, m *Machine, prefix string, count int) {
	client := c.Connect("declarer", m)
	for i := range count {
		client.Must(&wire.QueueDeclare{Queue: fmt.Sprint(prefix, i), Durable: true})
	}
}

// mustLead counts the queues that each running node claims to lead, and compares the sorted counts with want. It considers only queues with
// the given name prefix.
func mustLead(t *testing.T, c *Cluster, prefix string, want ...int) {
	t.Helper()
	var got []int
	for _, m := range c.Machines {
		if n := m.Node(); n != nil {
			status, count := n.Status(), 0
			for _, q := range status.Queues {
				if q.Leader == status.ID && strings.HasPrefix(q.Name, prefix) {
					count++
				}
			}
			got = append(got, count)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Fatalf("the nodes lead %v queues, want %v", got, want)
	}
}

// mustKeepLeading checks how many queues each node leads (see mustLead), both now and after automatic balancing has had time to run.
func mustKeepLeading(t *testing.T, c *Cluster, prefix string, want ...int) {
	t.Helper()
	groups := len(c.Machines[0].Node().Status().Groups)
	mustLead(t, c, prefix, want...)
	time.Sleep(30 * time.Second)
	mustLead(t, c, prefix, want...)
	if now := len(c.Machines[0].Node().Status().Groups); now != groups {
		t.Errorf("there were %d groups, and now there are %d", groups, now)
	}
}

func rebalanceAll(t *testing.T, m *Machine) {
	t.Helper()
	mustCall(t, m, http.MethodPost, "/api/rebalance/queues", "", http.StatusNoContent, nil)
}

// The 18 queues of these tests are spread over four queue groups, which hold 5, 5, 4 and 4 queues.
func TestRebalanceSpreadsQueuesDeclaredThroughOneNode(t *testing.T) {
	t.Run("three nodes", func(t *testing.T) {
		directed(t, func(t *testing.T, c *Cluster) {
			declareThrough(c, c.Machines[0], "q", 18)
			mustLead(t, c, "q", 0, 0, 18)
			rebalanceAll(t, c.Machines[1])
			mustKeepLeading(t, c, "q", 6, 6, 6)
		}, spread)
	})
	t.Run("five nodes", func(t *testing.T) {
		directed(t, func(t *testing.T, c *Cluster) {
			declareThrough(c, c.Machines[0], "q", 18)
			rebalanceAll(t, c.Machines[4])
			mustKeepLeading(t, c, "q", 3, 3, 4, 4, 4)
		}, fiveNodes, spread)
	})
}

func TestRebalanceSkipsUnavailableNodes(t *testing.T) {
	t.Run("down", func(t *testing.T) {
		directed(t, func(t *testing.T, c *Cluster) {
			for i, m := range c.Machines {
				declareThrough(c, m, fmt.Sprint("q", i, "."), []int{18, 0, 12}[i])
			}
			c.Machines[2].Kill()
			time.Sleep(8 * time.Second)
			rebalanceAll(t, c.Machines[0])
			mustKeepLeading(t, c, "q", 15, 15)
		}, spread)
	})
	t.Run("drained", func(t *testing.T) {
		directed(t, func(t *testing.T, c *Cluster) {
			declareThrough(c, c.Machines[0], "q", 18)
			if err := c.Machines[0].Node().Maintain(t.Context(), true); err != nil {
				t.Fatal(err)
			}
			var report struct {
				Complete bool
				Nodes    []struct {
					Name, Ineligible string
					Queues           int
				}
			}
			mustCall(t, c.Machines[1], http.MethodPost, "/api/warren/rebalance", "", http.StatusOK, &report)
			if got, want := fmt.Sprint(report), "{true [{n1 drained 0} {n2  9} {n3  9}]}"; got != want {
				t.Errorf("the report is %s, want %s", got, want)
			}
			mustKeepLeading(t, c, "q", 0, 9, 9)
		}, spread)
	})
}

// Rebalancing only some queues spreads those queues evenly, but leaves the nodes' total leader counts uneven. Automatic balancing must not
// undo the operator's rebalance to even out the totals.
func TestRebalanceOfSomeQueuesIsNotUndone(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		declareThrough(c, c.Machines[0], "big", 80)
		declareThrough(c, c.Machines[1], "small", 4)
		mustCall(t, c.Machines[0], http.MethodPost, "/api/warren/rebalance", `{"vhost_pattern":"^other$"}`, http.StatusOK, nil)
		mustLead(t, c, "big", 0, 0, 80)
		mustCall(t, c.Machines[0], http.MethodPost, "/api/warren/rebalance", `{"queue_pattern":"^small|^big[01]$"}`, http.StatusOK, nil)
		mustLead(t, c, "small", 0, 2, 2)
		leaders := func() (selected []string) {
			for _, q := range c.Machines[0].Node().Status().Queues {
				if strings.HasPrefix(q.Name, "small") || q.Name == "big0" || q.Name == "big1" {
					selected = append(selected, q.Leader)
				}
			}
			return selected
		}
		time.Sleep(time.Second)
		before := leaders()
		time.Sleep(40 * time.Second)
		if after := leaders(); !slices.Equal(after, before) {
			t.Errorf("the leaders were %v, and now are %v", before, after)
		}
	}, spread)
}

// Every node reports each queue's actual leader. This must hold for nodes without a replica, and for leaders other than the preferred
// leader.
func TestEveryNodeKnowsAllLeaders(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		declareThrough(c, c.Machines[0], "q", 4)
		c.Machines[0].Kill()
		time.Sleep(8 * time.Second)
		var groups []struct {
			ID     uint64
			Leader string
		}
		mustCall(t, c.Machines[1], http.MethodGet, "/api/warren/groups", "", http.StatusOK, &groups)
		leaders := make(map[uint64]string)
		for _, g := range groups {
			leaders[g.ID] = g.Leader
		}
		for _, m := range c.Machines[1:] {
			status := m.Node().Status()
			for _, g := range status.Groups {
				if !strings.HasPrefix(g.Leader, leaders[g.ID]+"@") {
					t.Errorf("%s reports %q as the leader of group %d, want %s", m.Name, g.Leader, g.ID, leaders[g.ID])
				}
			}
			for _, q := range status.Queues {
				var listed struct{ Leader, State string }
				mustCall(t, m, http.MethodGet, "/api/queues/%2F/"+q.Name, "", http.StatusOK, &listed)
				if listed.Leader != leaders[q.Group] || listed.State == "down" {
					t.Errorf("%s lists %s as %+v, want the leader %s", m.Name, q.Name, listed, leaders[q.Group])
				}
			}
		}
	}, fiveNodes, spread)
}

func TestRebalanceMovesPackedQueuesAlsoToANewNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		declareThrough(c, m, "q", 12)
		var report struct {
			Complete bool
			Nodes    []struct{ Queues int }
		}
		for _, body := range []string{`{"dry_run":true}`, ""} {
			mustLead(t, c, "q", 0, 0, 12)
			if mustCall(t, m, http.MethodPost, "/api/warren/rebalance", body, http.StatusOK, &report); fmt.Sprint(report.Nodes) != "[{4} {4} {4}]" {
				t.Errorf("the report for %q is %+v", body, report)
			}
		}
		mustCall(t, m, http.MethodPost, "/api/warren/rebalance", `{"pack":true,"queue_pattern":"^q"}`, http.StatusOK, nil)
		mustKeepLeading(t, c, "q", 4, 4, 4)
		if pinned := m.request(http.MethodGet, "/api/queues", "").Body.String(); strings.Contains(pinned, `"pinned":true`) {
			t.Errorf("queues are pinned: %s", pinned)
		}
		c.Spare().Start()
		time.Sleep(15 * time.Second)
		rebalanceAll(t, m)
		time.Sleep(15 * time.Second)
		if _, led := groupsOfQueues(c); !slices.Equal(slices.Collect(maps.Values(led)), []int{3, 3, 3, 3}) {
			t.Errorf("four nodes lead %v", led)
		}
	})
}

func TestRebalanceCreatesGroupsForOtherReplicaCounts(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		client := c.Publisher("client", c.Machines[0])
		for _, name := range []string{"q0", "q1", "q2"} {
			client.fillQueue(name, withOneReplica(), "1")
		}
		rebalanceAll(t, c.Machines[1])
		awaitReplicaCounts(t, c.Machines[0], "q0:1 q1:1 q2:1")
		mustLead(t, c, "q", 1, 1, 1)
	})
}

func TestRebalanceMovesTheSmallestQueues(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		client := c.Publisher("client", c.Machines[0])
		client.fillQueue("q0", nil, "1")
		client.fillQueue("q1", nil, "1", "2", "3")
		client.fillQueue("q2", nil)
		before, _ := groupsOfQueues(c)
		rebalanceAll(t, c.Machines[1])
		mustLead(t, c, "q", 1, 1, 1)
		if after, _ := groupsOfQueues(c); after["q1"] != before["q1"] {
			t.Errorf("the queues have moved from the groups %v to %v", before, after)
		}
	})
}

func TestTransferOfLeadershipGivesTheEmptiestGroupInExchange(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		declareThrough(c, c.Machines[0], "qa", 2)
		time.Sleep(10 * time.Second)
		declareThrough(c, c.Machines[1], "qb", 3)
		mustCall(t, c.Machines[0], http.MethodPut, "/api/queues/quorum/%2F/qa0/leader", `{"node":"n2"}`, http.StatusNoContent, nil)
		time.Sleep(10 * time.Second)
		mustLead(t, c, "q", 0, 0, 5)
	})
}

func TestTransferOfLeadershipNeedsNoExchangeForAnotherReplicaCount(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		c.Publisher("p", m).fillQueue("five", withReplicas(5), "1")
		time.Sleep(5 * time.Second)
		mustCall(t, m, http.MethodPut, "/api/queues/quorum/%2F/five/leader", `{"node":"n2"}`, http.StatusNoContent, nil)
		time.Sleep(time.Minute)
		if leader := groupOf(m, "five").Leader; !strings.HasPrefix(leader, "n2") {
			t.Errorf("the leader is %s, want n2", leader)
		}
	})
}

func TestNewQueuesAvoidTheGroupOfAPinnedQueue(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		time.Sleep(10 * time.Second)
		declareThrough(c, c.Machines[0], "pinned", 1)
		mustMoveTo(t, c.Machines[1], "pinned0", "")
		declareThrough(c, c.Machines[1], "new", 2)
		if groups, _ := groupsOfQueues(c); groups["new0"] == groups["pinned0"] || groups["new0"] != groups["new1"] {
			t.Errorf("the queues are in the groups %v", groups)
		}
	})
}

func TestNewQueuesJoinAGroupThatHasGrown(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		declareThrough(c, m, "old", 1)
		mustCall(t, m, http.MethodPost, "/api/warren/replicas/grow",
			`{"count":5,"vhost_pattern":".*","queue_pattern":".*","strategy":"all"}`, http.StatusNoContent, nil)
		awaitReplicaCounts(t, m, "old0:5")
		declareThrough(c, m, "new", 1)
		awaitReplicaCounts(t, m, "new0:5 old0:5")
	}, fiveNodes)
}
