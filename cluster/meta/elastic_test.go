package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// simulateMoves stands in for the queue groups' leaders until the test ends. It completes each move by setting the group's replicas to the
// target replicas. It skips groups without a majority, and does nothing while c.lazy is set.
func (c *simCluster) simulateMoves(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	t.Cleanup(func() { cancel(); <-done })
	go func() {
		defer close(done)
		for index := uint64(1); ctx.Err() == nil; index++ {
			wait.Sleep(ctx, 100*time.Millisecond)
			l := c.leader()
			if l == nil {
				continue
			}
			m := l.running()
			if m == nil || c.lazy.Load() {
				continue
			}
			v := view{alive: m.cfg.living()}
			for _, g := range m.Groups() {
				if v.hasMajority(g) && (!g.settled() || g.Term == 0) {
					m.SetReplicas(ctx, g.ID, slices.Sorted(slices.Values(g.Target)), max(g.Term, 1), index)
				}
			}
		}
	}()
}

// placementProblem describes the first placement problem in m's state. It returns "" if the groups are spread evenly over the named nodes
// and the state mentions no other node.
func placementProblem(m *Meta, groups int, names ...string) string {
	nodes := m.Nodes()
	ids := make(map[string]string)
	for _, n := range nodes {
		ids[n.ID] = n.Name
	}
	s := m.Status()
	switch {
	case len(nodes) != len(names):
		return fmt.Sprintf("%d nodes", len(nodes))
	case len(s.Voters) != min(5, len(names)) || len(s.Voters)+len(s.NonVoters) != len(names):
		return fmt.Sprintf("voters %v and %v", s.Voters, s.NonVoters)
	case len(m.Groups()) != groups:
		return fmt.Sprintf("%d groups", len(m.Groups()))
	}
	load, leads := map[string]int{}, map[string]int{}
	for _, g := range m.Groups() {
		if !g.settled() || len(g.Target) != min(3, len(names)) || !slices.Contains(g.Target, g.Preferred) {
			return fmt.Sprintf("group %+v", g)
		}
		leads[ids[g.Preferred]]++
		for _, id := range g.Target {
			if ids[id] == "" {
				return fmt.Sprintf("group %d on %s", g.ID, id)
			}
			load[ids[id]]++
		}
	}
	for _, name := range names {
		if want := groups / len(names); leads[name] < want || leads[name] > want+1 {
			return fmt.Sprintf("%d groups prefer %s: %v", leads[name], name, leads)
		}
		if want := groups * min(3, len(names)) / len(names); load[name] < want-1 || load[name] > want+2 {
			return fmt.Sprintf("%s holds %d replicas: %v", name, load[name], load)
		}
	}
	return ""
}

// awaitPlacement waits until every running node sees the groups spread evenly over the named nodes.
func (c *simCluster) awaitPlacement(t *testing.T, groups int, names ...string) {
	t.Helper()
	why := "no leader"
	defer func() {
		if t.Failed() {
			t.Log(strings.Join(names, " "), why)
		}
	}()
	eventually(t, 3*time.Minute, "all is placed on "+strings.Join(names, " "), func() bool {
		for _, n := range c.list() {
			m := n.running()
			if m == nil {
				continue
			}
			if why = placementProblem(m, groups, names...); why != "" {
				why = n.cfg.Self.Name + ": " + why
				return false
			}
		}
		return true
	})
}

func (c *simCluster) named(name string) (node *simNode) {
	for _, n := range c.list() {
		if n.cfg.Self.Name == name && n.running() != nil {
			node = n
		}
	}
	return node
}

func TestNodesComeAndGo(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(nil, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		c.addAll(nil, "d", "e")
		c.awaitPlacement(t, 20, "a", "b", "c", "d", "e")
		for i, name := range []string{"e", "d"} {
			n := c.named(name)
			if err := c.named("a").running().Forget(t.Context(), name, false); !errors.Is(err, ErrAlive) {
				t.Errorf("forget of a node that runs: %v", err)
			}
			n.stop()
			time.Sleep(time.Second)
			must(t, c.named("b").running().Forget(t.Context(), name, false))
			if err := c.named("b").running().Forget(t.Context(), name, false); !errors.Is(err, ErrNotFound) {
				t.Errorf("forget again: %v", err)
			}
			c.awaitPlacement(t, 20, []string{"a", "b", "c", "d"}[:4-i]...)
		}
		// New nodes take over groups from the nodes that have more than their share.
		c.addAll(nil, "f", "g")
		c.awaitPlacement(t, 20, "a", "b", "c", "f", "g")
	})
}

// endsForgotten waits for the node to stop after its removal from the cluster.
func (n *simNode) endsForgotten(t *testing.T) {
	t.Helper()
	select {
	case err := <-n.ended:
		n.ended <- err
		if !errors.Is(err, ErrForgotten) {
			t.Errorf("the forgotten node ends with %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("the forgotten node keeps running")
	}
}

func TestForgottenNodeCannotComeBack(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(nil, "a", "b", "c", "d")
		c.awaitPlacement(t, 16, "a", "b", "c", "d")
		nodes[3].stop()
		time.Sleep(time.Second)
		must(t, nodes[0].running().Forget(t.Context(), "d", false))
		c.awaitPlacement(t, 16, "a", "b", "c")
		nodes[3].start()
		nodes[3].endsForgotten(t)
		if err := nodes[3].stop(); errors.Is(err, ErrReplaced) {
			t.Errorf("a node that an operator has removed would rejoin by itself: %v", err)
		}
		if why := placementProblem(nodes[0].running(), 16, "a", "b", "c"); why != "" {
			t.Error(why)
		}
	})
}

func TestALeaderThatIsForgottenByForcePassesItsLeadershipOn(t *testing.T) {
	for _, names := range [][]string{{"a", "b"}, {"a", "b", "c"}} {
		simulate(t, func(t *testing.T, c *simCluster) {
			c.simulateMoves(t)
			nodes := c.addAll(func(cfg *Config) { cfg.Expect = len(names) }, names...)
			time.Sleep(time.Minute)
			i := slices.Index(nodes, c.leader())
			other := nodes[(i+1)%len(nodes)].running()
			must(t, other.Forget(t.Context(), names[i], true))
			time.Sleep(time.Minute)
			if voters := other.Status().Voters; len(voters) != len(names)-1 {
				t.Fatalf("the voters are %v", voters)
			}
			must(t, other.Maintain(t.Context(), true))
			nodes[i].endsForgotten(t)
			nodes[i].stop()
		})
	}
}

// refusingTransfers fails the leadership transfers that refuses selects.
type refusingTransfers struct {
	*raft.InmemTransport
	refuses func(to raft.ServerID) bool
}

func (r refusingTransfers) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if r.refuses(id) {
		return errors.New("the transfer was refused")
	}
	return r.InmemTransport.TimeoutNow(id, to, req, resp)
}

func TestAForgottenLeaderRetriesItsLeadershipTransfer(t *testing.T) {
	for name, refuses := range map[string]func(attempt int, first bool) bool{
		"the first attempts fail":         func(attempt int, _ bool) bool { return attempt <= 5 },
		"the first choice always refuses": func(_ int, first bool) bool { return first },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				var mu sync.Mutex
				var tried []raft.ServerID
				c.refusesTransfer = func(to raft.ServerID) bool {
					mu.Lock()
					defer mu.Unlock()
					tried = append(tried, to)
					return refuses(len(tried), to == tried[0])
				}
				c.simulateMoves(t)
				c.startThreeVoters(nil)
				time.Sleep(time.Minute)
				leader, other := c.leader(), c.follower().running()
				must(t, other.Forget(t.Context(), leader.cfg.Self.Name, true))
				time.Sleep(time.Minute)
				if voters := other.Status().Voters; len(voters) != 2 {
					t.Fatalf("the voters are %v", voters)
				}
				must(t, other.Maintain(t.Context(), true))
				leader.endsForgotten(t)
				leader.stop()
			})
		})
	}
}

// A node is forgotten during a partition. It learns of its removal when the partition heals.
func TestNodeForgottenDuringAPartitionStops(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(nil, "a", "b", "c", "d")
		c.awaitPlacement(t, 16, "a", "b", "c", "d")
		c.isolate(nodes[3])
		time.Sleep(10 * time.Second)
		must(t, nodes[0].running().Forget(t.Context(), "d", false))
		time.Sleep(time.Minute)
		select {
		case err := <-nodes[3].ended:
			t.Fatalf("the node ends with %v before it can know", err)
		default:
		}
		c.isolate()
		nodes[3].endsForgotten(t)
		nodes[3].stop()
	})
}

// A node restarted with an empty disk gets a new ServerID. Its old ServerID is removed completely.
func TestOldRaftIdentityOfAWipedNodeIsRemoved(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(nil, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		if _, _, err := nodes[0].running().Propose(t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "t", Home: nodes[2].id(), HomeEpoch: 1}}); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			old := c.named("c")
			old.stop()
			c.addAll(nil, "c")
			c.awaitPlacement(t, 12, "a", "b", "c")
			for _, g := range nodes[1].running().Groups() {
				if slices.Contains(g.Initial, old.id()) || g.Hosts(old.id()) || g.Preferred == old.id() {
					t.Errorf("group %+v still names %s", g, old.id())
				}
			}
		}
		if nodes[1].has("t") {
			t.Error("the old node's transient queue is still defined")
		}
	})
}

func TestReplicasOfALostNodeAreRebuiltElsewhere(t *testing.T) {
	for _, after := range []time.Duration{2 * time.Minute, -1} {
		t.Run(after.String(), func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				c.simulateMoves(t)
				c.addAll(func(cfg *Config) { cfg.RebuildAfter = after }, "a", "b", "c", "d")
				c.awaitPlacement(t, 16, "a", "b", "c", "d")
				lost := c.named("d")
				held := func() (n int) {
					for _, g := range c.leader().running().Groups() {
						if slices.Contains(g.Target, lost.id()) {
							n++
						}
					}
					return n
				}
				before := held()
				lost.stop()
				time.Sleep(90 * time.Second)
				if n := held(); n != before {
					t.Errorf("after 90 s %d of %d replicas are still to be at the lost node", n, before)
				}
				time.Sleep(2 * time.Minute)
				if n, want := held(), map[bool]int{true: 0, false: before}[after > 0]; n != want {
					t.Errorf("after 210 s %d replicas are to be at the lost node, want %d", n, want)
				}
				if got := len(c.leader().running().Nodes()); got != 4 {
					t.Errorf("%d nodes: a lost one is not forgotten", got)
				}
				lost.start()
				c.awaitPlacement(t, 16, "a", "b", "c", "d")
			})
		})
	}
}

// A three-node cluster has no spare node, so the replicas stay assigned to the lost node.
func TestReplicasStayAssignedToALostNodeIfThereIsNoSpareNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(func(cfg *Config) { cfg.RebuildAfter = time.Minute }, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		lost := c.named("c")
		lost.stop()
		time.Sleep(3 * time.Minute)
		for _, g := range c.leader().running().Groups() {
			if len(g.Target) != 3 || !slices.Contains(g.Target, lost.id()) {
				t.Errorf("group %+v", g)
			}
		}
	})
}

func TestDeadNodeIsForgottenIfConfigured(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(func(cfg *Config) { cfg.ForgetAfter = time.Minute }, "a", "b", "c", "d")
		c.awaitPlacement(t, 16, "a", "b", "c", "d")
		c.named("d").stop()
		time.Sleep(50 * time.Second)
		if got := len(c.leader().running().Nodes()); got != 4 {
			t.Errorf("%d nodes after 50 s", got)
		}
		c.awaitPlacement(t, 16, "a", "b", "c")
	})
}

func TestUnreachableNodeIsDeclaredDeadButNotForgotten(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(func(cfg *Config) { cfg.ForgetAfter = time.Minute }, "a", "b", "c", "d")
		c.awaitPlacement(t, 16, "a", "b", "c", "d")
		d := c.named("d")
		if d == c.leader() {
			d = c.named("c")
		}
		d.blocked.Store(true)
		time.Sleep(2 * time.Minute)
		if n, _ := c.leader().running().Node(d.id()); !n.Ended {
			t.Errorf("%+v was not declared dead", n)
		}
		d.stop()
		time.Sleep(50 * time.Second)
		if got := len(c.leader().running().Nodes()); got != 4 {
			t.Errorf("%d nodes, 50 s after the unreachable one has stopped", got)
		}
	})
}

func TestNothingIsPlacedOnADrainedNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(nil, "a", "b", "c", "d")
		c.awaitPlacement(t, 16, "a", "b", "c", "d")
		d := c.named("d")
		must(t, d.running().Maintain(t.Context(), true))
		if n, _ := c.named("a").running().Node(d.id()); !n.Drained {
			t.Errorf("%+v is not drained", n)
		}
		held := func() (n int) {
			for _, g := range c.named("a").running().Groups() {
				if slices.Contains(g.Target, d.id()) {
					n++
				}
			}
			return n
		}
		before := held()
		c.named("c").stop()
		c.addAll(nil, "e")
		time.Sleep(time.Minute)
		if now := held(); now > before {
			t.Errorf("the drained node holds %d replicas, %d before", now, before)
		}
		d.stop()
		d.start() // a restart ends maintenance mode
		eventually(t, 20*time.Second, "it is not drained any more", func() bool {
			n, ok := c.named("a").running().Node(d.id())
			return ok && !n.Drained && n.Epoch == 2
		})
	})
}

func TestReportsFromEarlierLeadersAreIgnored(t *testing.T) {
	s := newState()
	s.groups[1] = GroupInfo{ID: 1, Initial: []string{"a"}, Replicas: []string{"a"}, Target: []string{"a"}}
	for _, report := range []struct {
		replicas    []string
		term, index uint64
		want        []string
	}{
		{[]string{"b"}, 2, 5, []string{"b"}},
		{[]string{"c"}, 2, 4, []string{"b"}},
		{[]string{"c"}, 1, 9, []string{"b"}},
		{[]string{"d"}, 3, 1, []string{"d"}},
	} {
		must(t, s.setReplicas(&pb.MetaSetReplicas{Group: 1, Replicas: report.replicas, Term: report.term, Index: report.index}))
		if g := s.groups[1]; !slices.Equal(g.Replicas, report.want) || g.Initial != nil {
			t.Errorf("after %+v: %+v", report, g)
		}
	}
}

// Forget requires force if removing the node would make messages unavailable.
func TestNodeNeededForQuorumCanBeForgottenOnlyByForce(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(func(cfg *Config) { cfg.ForgetAfter = time.Minute }, "a", "b", "c", "d", "e")
		c.awaitPlacement(t, 20, "a", "b", "c", "d", "e")
		m := c.named("a").running()
		for _, g := range m.Groups() {
			_, err := m.Apply(t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprint(g.ID), Durable: true, Group: g.ID}})
			must(t, err)
		}
		c.named("d").stop()
		c.named("e").stop()
		time.Sleep(2 * time.Minute)
		if got := len(m.Nodes()); got != 5 {
			t.Fatalf("%d nodes: one that is needed was forgotten", got)
		}
		if err := m.Forget(t.Context(), "e", false); !errors.Is(err, ErrNeeded) {
			t.Errorf("forget of a node with the majority of groups: %v", err)
		}
		if err := m.Forget(t.Context(), "e", true); err != nil {
			t.Error(err)
		}
	})
}

func TestEmptyGroupsOfTheDefaultSizeDoNotKeepADeadNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(nil, "a", "b", "c", "d", "e")
		c.awaitPlacement(t, 20, "a", "b", "c", "d", "e")
		c.named("d").stop()
		c.named("e").stop()
		time.Sleep(time.Minute)
		m := c.named("a").running()
		if len(m.RequiredGroups()) == len(m.Groups()) {
			t.Fatal("no group has lost its majority")
		}
		must(t, m.Forget(t.Context(), "e", false))
		must(t, m.Retire(t.Context(), "d", false))
		eventually(t, time.Minute, "both nodes are removed", func() bool { return len(m.Nodes()) == 3 })
	})
}

// If a node dies before it has received a new replica, the replica is soon placed elsewhere.
func TestPendingReplicasOfADeadNodeArePlacedElsewhere(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		eventually(t, 20*time.Second, "12 groups", func() bool { return len(c.named("a").running().Groups()) == 12 })
		d := c.addAll(nil, "d")[0]
		held := func() (n int) {
			for _, g := range c.named("a").running().Groups() {
				if g.Initial == nil && slices.Contains(g.Target, d.id()) {
					n++
				}
			}
			return n
		}
		for _, g := range c.named("a").running().Groups() {
			must(t, c.named("a").running().SetReplicas(t.Context(), g.ID, g.Replicas, 1, 1))
		}
		eventually(t, time.Minute, "a group is to move to d", func() bool { return held() > 0 })
		d.stop()
		time.Sleep(25 * time.Second)
		if held() == 0 {
			t.Error("a briefly absent node lost its pending replicas")
		}
		eventually(t, time.Minute, "nothing is to move to d", func() bool { return held() == 0 })
	})
}
