//go:build system

package sim

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/group"
)

// defaultGroups is the number of groups in a new cluster of three nodes.
const defaultGroups = 12

// awaitDefaultGroups waits until the running nodes list only the default groups, and have no other replica.
func (c *Cluster) awaitDefaultGroups() {
	c.Await(2*time.Minute, "only the default groups are left", func() bool {
		time.Sleep(time.Second)
		for _, m := range c.Machines {
			if n := m.Node(); n != nil && (len(n.Status().Groups) != defaultGroups || len(n.Replicas()) != defaultGroups) {
				return false
			}
		}
		return true
	})
}

func (c *Cluster) awaitMessages(t *testing.T, m *Machine, queue, want string) {
	t.Helper()
	c.Await(2*time.Minute, "the queue has its messages", func() bool {
		time.Sleep(time.Second)
		r := m.request(http.MethodGet, "/api/warren/queues/%2F/"+queue+"/messages?limit=1", "")
		return r.Code == http.StatusOK && strings.Contains(r.Body.String(), `"number"`)
	})
	if got := strings.ReplaceAll(c.Connect("browser", m).browsed(m, queue), mark(true), ""); got != want {
		t.Errorf("the queue holds %q, want %q", got, want)
	}
}

func TestEmptiedGroupsAreRemovedAlsoFromANodeThatReturnsLater(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m, late := c.Machines[0], c.Machines[2]
		fillForMove(c, "q")
		_, first := moveByRequest(t, c, "q", `{"node":"n1","replicas":1}`)
		moveByRequest(t, c, "q", `{"node":"n2","replicas":2}`)
		moveByRequest(t, c, "q", `{"node":"n1","replicas":3}`)
		p := c.Publisher("p", m)
		p.fillQueue("five", withReplicas(5), "1")
		late.Kill()
		p.Must(&wire.QueueDelete{Queue: "five"})
		time.Sleep(time.Minute)
		late.Start()
		c.awaitDefaultGroups()
		if _, again := moveByRequest(t, c, "q", `{"node":"n1","replicas":1}`); again.Group <= first.Group {
			t.Errorf("the new group has the ID %d, and the removed one had %d", again.Group, first.Group)
		}
		c.awaitMessages(t, m, "q", "1 2 3 4 5")
		c.expectNoRevert(t)
	})
}

func (c *Cluster) expectNoRevert(t *testing.T) {
	t.Helper()
	if report := c.Machines[0].request(http.MethodGet, "/api/warren/stuck", "").Body.String(); strings.Contains(report, "disk_reverted") {
		t.Errorf("a removal was taken for a revert: %s", report)
	}
}

func TestAReplicaThatARemovedGroupHadReplacedIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, *seed, 5)
		defer c.finish(t)
		c.Start()
		if !c.AwaitReady(time.Minute) {
			return
		}
		time.Sleep(15 * time.Second)
		m := c.Machines[0]
		p := c.Publisher("p", m)
		p.fillQueue("four", withReplicas(4), "1")
		id := groupOf(m, "four").ID
		has := func(m *Machine) bool {
			return m.Node() != nil && slices.ContainsFunc(m.Node().Replicas(), func(g *group.Group) bool { return g.Status().ID == id })
		}
		late := c.Machines[1+slices.IndexFunc(c.Machines[1:], has)]
		late.Kill()
		c.Await(15*time.Minute, "the replica is rebuilt on another node", func() bool {
			time.Sleep(10 * time.Second)
			return !slices.ContainsFunc(c.Machines, func(m *Machine) bool { return m != late && !has(m) })
		})
		time.Sleep(10 * time.Second)
		p.Must(&wire.QueueDelete{Queue: "four"})
		c.Await(2*time.Minute, "the other replicas are deleted", func() bool { return !slices.ContainsFunc(c.Machines, has) })
		late.Start()
		time.Sleep(time.Minute)
		if has(late) {
			t.Error("the replaced replica is kept")
		}
		c.expectNoRevert(t)
	})
}

// A restarted replica cannot apply its log once the others are deleted.
func TestARestartDuringTheRemovalOfAGroupLeavesNoReplica(t *testing.T) {
	for after := 12 * time.Second; after < 45*time.Second; after += 8 * time.Second {
		t.Run(after.String(), func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				p := c.Publisher("p", c.Machines[0])
				p.fillQueue("five", withReplicas(5), "1")
				p.Must(&wire.QueueDelete{Queue: "five"})
				time.Sleep(after)
				c.Machines[2].Kill()
				time.Sleep(30 * time.Second)
				c.Machines[2].Start()
				time.Sleep(10 * time.Second)
				c.awaitDefaultGroups()
				c.expectNoRevert(t)
			})
		})
	}
}

// A leader that stops appends entries, which it can never commit once its follower is deleted.
func TestTheLastReplicaOfARemovedGroupIsDeletedAfterARestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		p := c.Publisher("p", m)
		p.fillQueue("two", withReplicas(2), "1")
		p.Must(&wire.QueueDelete{Queue: "two"})
		p.Abort()
		time.Sleep(20 * time.Second)
		c.Await(time.Minute, "the follower is deleted", func() bool {
			return len(c.Machines[1].Node().Replicas())+len(c.Machines[2].Node().Replicas()) == 2*defaultGroups
		})
		m.Stop()
		m.Start()
		time.Sleep(30 * time.Second)
		c.awaitDefaultGroups()
		c.expectNoRevert(t)
	})
}

func TestTheLeaderOfARemovedGroupIsDeletedLast(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		p := c.Publisher("p", m)
		p.fillQueue("five", withReplicas(5), "1")
		id := groupOf(m, "five").ID
		p.Must(&wire.QueueDelete{Queue: "five"})
		c.awaitDefaultGroups()
		time.Sleep(5 * time.Second) // the deletion of the data follows
		var removed []string
		for line := range strings.Lines(c.log.String()) {
			if strings.HasSuffix(strings.TrimSpace(line), fmt.Sprint("replica removed from this node group=", id)) {
				removed = append(removed, strings.Fields(line)[1])
			}
		}
		_, since, _ := strings.Cut(c.log.String(), "removing an empty queue group")
		if len(removed) != 3 || removed[2] != m.Name || strings.Contains(since, "became queue group leader") {
			t.Errorf("the replicas were deleted in the order %v, want %s last and no election", removed, m.Name)
		}
	})
}

func TestAnEmptyGroupOnADeadNodeHoldsUpNothing(t *testing.T) {
	for _, end := range []string{"returns", "is wiped", "is removed", "is removed at once"} {
		t.Run("the node "+end, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				m, dead := c.Machines[0], c.Machines[2]
				fillForMove(c, "q")
				p := c.Publisher("p", dead)
				p.fillQueue("one", withReplicas(1), "1")
				p.fillQueue("two", withReplicas(2), "1")
				p.Must(&wire.QueueDelete{Queue: "one"})
				p.Must(&wire.QueueDelete{Queue: "two"})
				p.Abort()
				mustCall(t, dead, http.MethodGet, "/api/health/checks/node-is-quorum-critical", "", http.StatusOK, nil)
				dead.Kill()
				if end == "is removed at once" { // the groups are still listed, as they always are below level 7
					time.Sleep(6 * time.Second)
					mustCall(t, m, http.MethodPut, removalOf(dead), "", http.StatusOK, nil)
					c.Await(6*time.Second, "the node is removed", func() bool { return len(m.Node().Status().Nodes) == 2 })
					c.awaitDefaultGroups()
					return
				}
				c.Await(time.Minute, "the groups are unlisted", func() bool { return len(m.Node().Status().Groups) == defaultGroups })
				wantBackup(t, takeBackup(m, "", nil), backupContents(t, takeBackup(c.Machines[1], "", nil)))
				switch end {
				case "is removed":
					mustCall(t, m, http.MethodPut, removalOf(dead), "", http.StatusOK, nil)
					c.Await(time.Minute, "the node is removed", func() bool { return len(m.Node().Status().Nodes) == 2 })
				case "is wiped":
					dead.Wipe()
					fallthrough
				default:
					dead.Start()
				}
				c.awaitDefaultGroups()
			})
		})
	}
}

func TestAnEmptyGroupWithAClosedReplicaDoesNotBlockTheRemovalOfItsNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m, holder := c.Machines[0], c.Machines[2]
		p := c.Publisher("p", holder)
		p.fillQueue("one", withReplicas(1), "1")
		p.Must(&wire.QueueDelete{Queue: "one"})
		p.Abort()
		var empty uint64
		for _, g := range holder.Node().Replicas() {
			empty = max(empty, g.Status().ID)
		}
		holder.Stop()
		holder.setStable(empty, "Origin", "1")
		holder.Start()
		awaitReadiness(t, holder)
		mustCall(t, m, http.MethodPut, removalOf(holder), "", http.StatusOK, nil)
		c.Await(2*time.Minute, "the node is removed", func() bool { return len(m.Node().Status().Nodes) == 2 })
	})
}

// The source of a move is removed, and then disks go back to before the move.
func TestAQueueSurvivesARevertToBeforeTheRemovalOfItsGroup(t *testing.T) {
	for name, tc := range map[string]struct {
		replicas int32
		onlyMeta bool
	}{
		"the only replica": {1, false},
		"both replicas":    {2, false},
		"the meta group":   {1, true},
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				m := c.Machines[2]
				mustCall(t, m, http.MethodPut, "/api/warren/nodes/n3/maintenance", "", http.StatusNoContent, nil) // keeps the replicas off n3
				p := c.Publisher("p", c.Machines[0])
				p.fillQueue("q", withReplicas(tc.replicas), "1", "2")
				p.fillQueue("other", withReplicas(3-tc.replicas), "1") // its group becomes the target
				p.Abort()
				mustCall(t, m, http.MethodDelete, "/api/warren/nodes/n3/maintenance", "", http.StatusNoContent, nil)
				time.Sleep(5 * time.Second)
				copies, groups := c.copyAllDisks(), len(m.Node().Status().Groups)
				moveByRequest(t, c, "q", fmt.Sprintf(`{"node":"n1","replicas":%d}`, 3-tc.replicas))
				c.Await(time.Minute, "the source is deleted", func() bool { return len(c.Machines[0].Node().Replicas()) == groups-1 })
				time.Sleep(5 * time.Second)
				if tc.onlyMeta {
					c.revertMeta(t, copies)
				} else {
					for _, reverted := range c.Machines[:2] {
						reverted.Kill()
					}
					for _, reverted := range c.Machines[:2] {
						reverted.replaceDisk(copies[reverted])
						reverted.Start()
						time.Sleep(30 * time.Second)
					}
				}
				c.awaitMessages(t, m, "q", "1 2")
			})
		})
	}
}

// removeSourceOfMove moves "q" out of a group on n1 and n2, and waits until that group is deleted. It returns the group's ID, and the disks
// from before the move.
func (c *Cluster) removeSourceOfMove(t *testing.T) (source uint64, copies map[*Machine]*disk) {
	m := c.Machines[2]
	mustCall(t, m, http.MethodPut, "/api/warren/nodes/n3/maintenance", "", http.StatusNoContent, nil) // keeps the replicas off n3
	p := c.Publisher("p", c.Machines[0])
	p.fillQueue("other", withReplicas(1), "1") // its group becomes the target
	p.fillQueue("q", withReplicas(2), "1", "2")
	p.Abort()
	mustCall(t, m, http.MethodDelete, "/api/warren/nodes/n3/maintenance", "", http.StatusNoContent, nil)
	time.Sleep(5 * time.Second)
	for _, g := range c.Machines[1].Node().Replicas() {
		source = max(source, g.Status().ID)
	}
	copies = c.copyAllDisks()
	moveByRequest(t, c, "q", `{"node":"n1","replicas":1}`)
	c.Await(time.Minute, "the source is deleted", func() bool { return len(c.Machines[1].Node().Replicas()) == defaultGroups })
	time.Sleep(5 * time.Second)
	return source, copies
}

// setStable changes a number in the stable store of a stopped node's replica.
func (m *Machine) setStable(group uint64, key, value string) (old string) {
	values := m.disk.stores[fmt.Sprint("group ", group)].values
	old, values[key] = string(values[key]), []byte(value)
	return old
}

// Both replicas of a removed group go back in time, and one of them stays closed while its node runs.
func TestNoReplicaOfARemovedGroupIsDeletedWhileOneIsClosed(t *testing.T) {
	for name, key := range map[string]string{"it does not open": "Origin", "it is corrupt": "Leaving"} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				source, copies := c.removeSourceOfMove(t)
				closed := c.Machines[1]
				for _, m := range c.Machines[:2] {
					m.Kill()
					m.replaceDisk(copies[m])
				}
				old := closed.setStable(source, key, "1")
				c.Machines[0].Start()
				closed.Start()
				time.Sleep(2 * time.Minute)
				closed.Stop()
				if closed.setStable(source, key, cmp.Or(old, "0")) != "1" {
					t.Error("the closed replica was deleted")
				}
				closed.Start()
				c.awaitMessages(t, c.Machines[2], "q", "1 2")
			})
		})
	}
}

// Node n1 goes back to before a move, and so loses the queue in the target. Its replica of the removed source is the last copy.
func TestTheLastCopyInARemovedGroupIsKeptUntilAnOperatorRecoversIt(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		source, copies := c.removeSourceOfMove(t)
		m := c.Machines[0]
		m.Kill()
		m.replaceDisk(copies[m])
		m.Start()
		time.Sleep(3 * time.Minute)
		if report := m.request(http.MethodGet, "/api/warren/stuck", "").Body.String(); !strings.Contains(report, "replica_of_removed_group") {
			t.Errorf("the replica is not reported: %s", report)
		}
		var lost []struct{ Group uint64 }
		if mustCall(t, m, http.MethodGet, "/api/warren/recovery", "", http.StatusOK, &lost); len(lost) != 1 || lost[0].Group != source {
			t.Fatalf("groups to recover = %v, want %d", lost, source)
		}
		mustCall(t, m, http.MethodPost, fmt.Sprint("/api/warren/recovery/", source), "", http.StatusOK, nil)
		c.awaitMessages(t, c.Machines[2], "q", "1 2")
	})
}

// The meta group and n2 go back to before the removal. Node n1 has deleted its replica, and the one on n2 does not open at first.
func TestAGroupIsNotRecreatedOverAClosedReplica(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		source, copies := c.removeSourceOfMove(t)
		closed := c.Machines[1]
		closed.Kill()
		closed.replaceDisk(copies[closed])
		closed.setStable(source, "Origin", "1")
		for _, m := range []*Machine{c.Machines[0], c.Machines[2]} {
			m.Stop()
			m.disk.stores["meta"] = copies[m].stores["meta"]
		}
		c.Start()
		time.Sleep(2 * time.Minute)
		c.Machines[0].Stop()
		if epoch := c.Machines[0].setStable(source, "Life", "0"); cmp.Or(epoch, "0") != "0" {
			t.Errorf("the group was recovered without the intact replica, in epoch %s", epoch)
		}
		c.Machines[0].Start()
	})
}

func TestAnUnlistedGroupWithAnOrphanIsListedAgain(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m, holder := c.Machines[0], c.Machines[2]
		p := c.Publisher("p", holder)
		p.fillQueue("earlier", withReplicas(1), "0")
		time.Sleep(3 * time.Second)
		p.Must(&wire.QueueDelete{Queue: "earlier"})
		copies := c.copyAllDisks()
		p.fillQueue("payroll", withReplicas(1), "1", "2", "3")
		p.Abort()
		for _, m := range c.Machines {
			m.Stop()
		}
		for m, d := range copies {
			m.disk.stores["meta"] = d.stores["meta"]
		}
		m.Start()
		c.Machines[1].Start()
		awaitReadiness(t, m)
		c.Await(time.Minute, "the group is unlisted", func() bool { return len(m.Node().Status().Groups) == defaultGroups })
		holder.Start()
		time.Sleep(time.Minute)
		if report := m.request(http.MethodGet, "/api/warren/stuck", "").Body.String(); !strings.Contains(report, "payroll") {
			t.Errorf("the orphan is not reported: %s", report)
		}
	})
}
