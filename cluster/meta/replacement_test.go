package meta

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/peer"
)

var errReplicaClosed = status.Error(codes.NotFound, "not open")

func noReplicas(cfg *Config) {
	cfg.Replica = func(context.Context, string, uint64) (peer.Replica, error) { return peer.Replica{}, errReplicaClosed }
}

// groupOfSize creates a group with n as its preferred leader, and declares a queue there unless the name is empty.
func (n *simNode) groupOfSize(t *testing.T, size int, queue string) uint64 {
	t.Helper()
	m := n.running()
	must(t, m.EnsureGroup(t.Context(), size))
	groups := m.Groups()
	id := groups[slices.IndexFunc(groups, func(g GroupInfo) bool { return g.Size == size && g.Preferred == n.id() })].ID
	eventually(t, time.Minute, "the group has a leader", func() bool { g, _ := m.Group(id); return g.Term > 0 })
	if queue != "" {
		_, err := m.Apply(t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: queue, Durable: true, Group: id}})
		must(t, err)
	}
	return id
}

func TestServerIsKeptWhileAQueueNeedsIt(t *testing.T) {
	for _, size := range []int{1, 2} {
		simulate(t, func(t *testing.T, c *simCluster) {
			c.simulateMoves(t)
			nodes := c.addAll(func(cfg *Config) { noReplicas(cfg); cfg.ForgetAfter = time.Minute }, "a", "b", "c")
			c.awaitPlacement(t, 12, "a", "b", "c")
			m, old := nodes[0].running(), nodes[2]
			only := old.groupOfSize(t, size, "only")
			checkKept := func(gone, running *simNode, group uint64) {
				t.Helper()
				time.Sleep(15 * time.Minute) // longer than ForgetAfter and RebuildAfter
				if _, known := m.Node(gone.id()); !known || !m.Replaced(gone.id()) || m.Replaced(running.id()) || running.running().AwaitsVote() {
					t.Fatalf("%s runs instead of %s; the nodes are %+v, and the voters %v", running.id(), gone.id(), m.Nodes(), m.Status().Voters)
				}
				for _, g := range m.Groups() {
					if g.Life != 0 || g.Hosts(gone.id()) != (g.ID == group) || (g.Size == 3 && !slices.Contains(g.Replicas, running.id())) {
						t.Errorf("%s runs, and only group %d needs %s; got %+v", running.id(), group, gone.id(), g)
					}
				}
			}
			old.stop()
			interim := c.addAll(noReplicas, "c")[0]
			checkKept(old, interim, only)

			later := interim.groupOfSize(t, 1, "later")
			interim.stop()
			old.start()
			checkKept(interim, old, later)

			must(t, m.Forget(t.Context(), "c", true))
			eventually(t, time.Minute, "the group is re-created", func() bool { g, _ := m.Group(later); return g.Empty })
			if _, known := m.Node(old.id()); !known {
				t.Error("the running server was removed together with the stopped one")
			}
		})
	}
}

// The other replicas may be corrupt, although their nodes run.
func TestServerIsKeptUntilItsGroupsHaveLeaders(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		var led atomic.Bool
		ask := func(cfg *Config) {
			cfg.Replica = func(context.Context, string, uint64) (peer.Replica, error) {
				if led.Load() {
					return peer.Replica{State: "leader"}, nil
				}
				return peer.Replica{}, errReplicaClosed
			}
		}
		nodes := c.addAll(ask, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		nodes[0].groupOfSize(t, 3, "q")
		nodes[2].stop()
		c.addAll(ask, "c")
		time.Sleep(time.Minute)
		if _, known := nodes[0].running().Node(nodes[2].id()); !known {
			t.Fatal("the server was forgotten although a group with a queue has no leader")
		}
		led.Store(true)
		c.awaitPlacement(t, 12, "a", "b", "c")
	})
}

func TestServerWithoutQueuesIsReplacedAutomatically(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(noReplicas, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m, old := nodes[0].running(), nodes[2]
		old.groupOfSize(t, 1, "")
		old.groupOfSize(t, 2, "")
		old.stop()
		interim := c.addAll(noReplicas, "c")[0]
		eventually(t, time.Minute, "no group lists the old server", func() bool { return len(hosted(m.Groups(), old.id())) == 0 })
		interim.stop()
		old.start()
		old.endsForgotten(t)
		if err := old.stop(); !errors.Is(err, ErrReplaced) {
			t.Errorf("the old server ends with %v, want ErrReplaced", err)
		}
	})
}

func TestReturningServerTakesItsNameBackFromLevel7(t *testing.T) {
	for at, want := range map[uint64]string{level.Sixth: "a@2", level.Seventh: "a@1"} {
		s := newState()
		s.level = at
		for i, n := range []Node{{ID: "a@1", Epoch: 1}, {ID: "a@2", Epoch: 1}, {ID: "a@1", Epoch: 2}, {ID: "a@2", Epoch: 1}} { // the last one is a late duplicate
			n.Name, n.Level = "a", at
			_, err := s.register(uint64(i+1), n, nil)
			must(t, err)
		}
		if got, _ := newest(s.sortedNodes(), "a"); got.ID != want {
			t.Errorf("at level %d, %s has the name, want %s", at, got.ID, want)
		}
	}
}

func TestGivingUpADirectoryKeepsTheCurrentOneOfARestartingNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(noReplicas, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m, old := nodes[0].running(), nodes[2]
		old.groupOfSize(t, 1, "only")
		old.stop()
		current := c.addAll(noReplicas, "c")[0]
		time.Sleep(time.Minute)
		current.stop()
		time.Sleep(time.Minute)
		for _, gone := range []*simNode{old, current} {
			if _, known := m.Node(gone.id()); !known {
				t.Fatalf("%s was removed too early", gone.id())
			}
			must(t, m.Forget(t.Context(), "c", true))
			if _, known := m.Node(gone.id()); known {
				t.Fatalf("%s is still a member", gone.id())
			}
		}
	})
}

func TestGivingUpReplacedDirectoriesIsSafeToRepeat(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(noReplicas, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m, old := nodes[0].running(), nodes[2]
		old.groupOfSize(t, 1, "only")
		old.stop()
		current := c.addAll(noReplicas, "c")[0]
		time.Sleep(time.Minute)
		if _, err := m.ForgetReplaced(t.Context(), "c", false); !errors.Is(err, ErrNeeded) {
			t.Errorf("without force: %v, want ErrNeeded", err)
		}
		for i, want := range []int{1, 0, 0} {
			if i == 2 {
				current.stop()
				time.Sleep(time.Minute)
			}
			removed, err := m.ForgetReplaced(t.Context(), "c", true)
			_, hasOld := m.Node(old.id())
			if _, hasCurrent := m.Node(current.id()); removed != want || err != nil || hasOld || !hasCurrent {
				t.Fatalf("call %d removed %d directories, %v; want %d. The nodes are %+v", i, removed, err, want, m.Nodes())
			}
		}
	})
}

// The other replicas may be corrupt, although their nodes run.
func TestGivingUpADirectoryNeedsForceWhileAGroupHasNoLeader(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(noReplicas, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m := nodes[0].running()
		nodes[0].groupOfSize(t, 3, "q")
		nodes[2].stop()
		c.addAll(noReplicas, "c")
		time.Sleep(time.Minute)
		if _, err := m.ForgetReplaced(t.Context(), "c", false); !errors.Is(err, ErrNeeded) {
			t.Errorf("ForgetReplaced: %v, want ErrNeeded", err)
		}
		if err := m.Forget(t.Context(), "c", false); !errors.Is(err, ErrNeeded) {
			t.Errorf("Forget: %v, want ErrNeeded", err)
		}
		if removed, err := m.ForgetReplaced(t.Context(), "c", true); removed != 1 || err != nil {
			t.Errorf("with force, %d directories were removed, %v; want 1", removed, err)
		}
	})
}

func TestForgetWaitsForAnElection(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		var led atomic.Bool
		nodes := c.addAll(func(cfg *Config) {
			cfg.Replica = func(context.Context, string, uint64) (peer.Replica, error) {
				if led.Load() {
					return peer.Replica{State: "leader"}, nil
				}
				return peer.Replica{State: "candidate"}, nil
			}
		}, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		nodes[0].groupOfSize(t, 3, "q")
		nodes[2].stop()
		time.Sleep(time.Minute)
		time.AfterFunc(2*time.Second, func() { led.Store(true) })
		must(t, nodes[0].running().Forget(t.Context(), "c", false))
	})
}

// A majority of intact replicas has every committed entry, even if it elects no leader.
func TestForgetNeedsNoForceIfAMajorityOfReplicasIsIntact(t *testing.T) {
	intact := peer.Replica{State: "candidate", Term: 2, LastTerm: 1, Last: 9}
	for name, tc := range map[string]struct {
		replica peer.Replica
		err     error
		want    error
	}{
		"intact":                    {replica: intact},
		"closed":                    {err: errReplicaClosed, want: ErrNeeded},
		"empty":                     {replica: peer.Replica{State: "follower"}, want: ErrNeeded},
		"of another recovery epoch": {replica: peer.Replica{State: "follower", Term: peer.FirstTerm(1), Last: 9}, want: ErrNeeded},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				c.simulateMoves(t)
				nodes := c.addAll(func(cfg *Config) {
					cfg.Replica = func(_ context.Context, id string, _ uint64) (peer.Replica, error) {
						if strings.HasPrefix(id, "b@") {
							return tc.replica, tc.err
						}
						return intact, nil
					}
				}, "a", "b", "c")
				c.awaitPlacement(t, 12, "a", "b", "c")
				nodes[0].groupOfSize(t, 3, "q")
				nodes[2].stop()
				time.Sleep(time.Minute)
				if err := nodes[0].running().Forget(t.Context(), "c", false); !errors.Is(err, tc.want) {
					t.Errorf("Forget: %v, want %v", err, tc.want)
				}
			})
		})
	}
}

// The group may have orphans that were never reported. Re-creating it would make the stopped node discard its replica.
func TestGroupWithoutKnownQueuesWaitsForAReplicaThatIsDown(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		var partnerID atomic.Value
		ask := func(cfg *Config) {
			cfg.Replica = func(_ context.Context, id string, _ uint64) (peer.Replica, error) {
				if id == partnerID.Load() {
					return peer.Replica{State: "candidate", LastTerm: 1, Last: 9}, nil
				}
				return peer.Replica{}, errReplicaClosed
			}
		}
		nodes := c.addAll(ask, "a", "b", "c", "d", "e")
		c.awaitPlacement(t, 20, "a", "b", "c", "d", "e")
		eventually(t, time.Minute, "all nodes vote", func() bool { return len(nodes[0].running().Status().Voters) == 5 })
		old := nodes[4]
		id := old.groupOfSize(t, 2, "")
		g, _ := old.running().Group(id)
		i := slices.IndexFunc(nodes, func(n *simNode) bool { return g.Hosts(n.id()) })
		partner, m := nodes[i], nodes[(i+1)%4].running()
		partnerID.Store(partner.id())
		partner.stop()
		old.stop()
		c.addAll(ask, "e")
		time.Sleep(2 * time.Minute)
		if g, _ := m.Group(id); g.Life != 0 {
			t.Fatalf("the group was recovered without the replica on %s: %+v", partner.id(), g)
		}
		partner.start()
		eventually(t, time.Minute, "the group continues from that replica", func() bool {
			g, _ := m.Group(id)
			return g.Heir == partner.id() && !g.Empty
		})
	})
}

// A meta group that has gone back in time may not know that the only replica has moved to the stopped node.
func TestGroupWithoutKnownQueuesOrReplicasWaitsForEveryNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		ask := func(cfg *Config) {
			cfg.Replica = func(context.Context, string, uint64) (peer.Replica, error) { return peer.Replica{}, errReplicaClosed }
		}
		nodes := c.addAll(ask, "a", "b", "c", "d", "e")
		c.awaitPlacement(t, 20, "a", "b", "c", "d", "e")
		eventually(t, time.Minute, "all nodes vote", func() bool { return len(nodes[0].running().Status().Voters) == 5 })
		old, unlisted, m := nodes[4], nodes[3], nodes[0].running()
		id := old.groupOfSize(t, 1, "")
		unlisted.stop()
		old.stop()
		c.addAll(ask, "e")
		time.Sleep(2 * time.Minute)
		if g, _ := m.Group(id); g.Life != 0 {
			t.Fatalf("the group was re-created while %s was down: %+v", unlisted.id(), g)
		}
		unlisted.start()
		eventually(t, time.Minute, "the group is re-created", func() bool {
			g, _ := m.Group(id)
			return g.Life == 1 && g.Empty
		})
	})
}
