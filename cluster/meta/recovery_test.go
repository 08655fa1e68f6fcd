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

	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/dryrun"
	pb "github.com/warrenmq/warren/proto"
)

// A group is recovered automatically when an operator has removed all its servers and no other node has its data. If a server may
// return or some data remains, an operator must decide.
func TestGroupIsRecreatedWhenNoReplicaCanReturn(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		var left atomic.Bool
		ask := func(cfg *Config) {
			cfg.Replica = func(context.Context, string, uint64) (peer.Replica, error) {
				if left.Load() {
					return peer.Replica{State: "follower", LastTerm: 1, Last: 9}, nil
				}
				return peer.Replica{}, status.Error(codes.NotFound, "not open")
			}
		}
		c.addAll(ask, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		c.named("c").groupOfSize(t, 1, "q")
		single := func() GroupInfo {
			groups := c.named("a").running().Groups()
			return groups[slices.IndexFunc(groups, func(g GroupInfo) bool { return g.Size == 1 })]
		}
		old := c.named("c")
		old.stop()
		time.Sleep(time.Minute)
		if g := single(); g.Life != 0 {
			t.Errorf("the group was recovered although its node may return: %+v", g)
		}
		lost, err := c.named("a").running().Lost(t.Context())
		i := slices.IndexFunc(lost, func(r RecoveryPlan) bool { return r.Group == single().ID })
		if err != nil || i < 0 || !slices.Equal(lost[i].Missing, []string{old.id()}) || lost[i].Heir != "" {
			t.Errorf("lost are %+v, %v", lost, err)
		}
		c.addAll(ask, "c")
		time.Sleep(time.Minute)
		must(t, c.named("a").running().Forget(t.Context(), "c", true))
		eventually(t, time.Minute, "it begins again", func() bool {
			g := single()
			return g.Life == 1 && g.Empty && g.settled()
		})

		left.Store(true)
		c.lazy.Store(true)
		source := single().Heir
		for _, n := range c.list() {
			if n.id() == source {
				n.stop()
				c.addAll(ask, n.cfg.Self.Name)
				time.Sleep(time.Minute)
				must(t, c.leader().running().Forget(t.Context(), n.cfg.Self.Name, true))
			}
		}
		time.Sleep(2 * time.Minute)
		if g := single(); g.Life != 1 {
			t.Errorf("it has begun again, though something is left: %+v", g)
		}
		plans, err := c.leader().running().Lost(t.Context())
		must(t, err)
		planned := security.NodeName(plans[slices.IndexFunc(plans, func(r RecoveryPlan) bool { return r.Group == single().ID })].Heir)
		for _, shown := range []string{"gone", ""} {
			if _, err := c.leader().running().ForceRecovery(dryrun.ExpectSource(t.Context(), shown), single().ID); err == nil || single().Life != 1 {
				t.Errorf("a recovery that expects the source %q: %v, %+v", shown, err, single())
			}
		}
		r, err := c.leader().running().ForceRecovery(dryrun.ExpectSource(t.Context(), planned), single().ID)
		if g := single(); err != nil || r.Heir == "" || g.Heir != r.Heir || g.Life != 2 || g.Empty {
			t.Errorf("an operator has begun it again: %+v, %v; it is %+v", r, err, g)
		}
		if _, err := c.leader().running().ForceRecovery(t.Context(), single().ID); !errors.Is(err, ErrNotLost) {
			t.Errorf("once more: %v", err)
		}
	})
}

// A duplicate recovery command has no effect. A report from a leader of an earlier recovery epoch has no effect either.
func TestGroupRecoveryIsIdempotent(t *testing.T) {
	s := newState()
	for _, id := range []string{"a", "b", "c"} {
		s.nodes[id] = Node{ID: id, Name: id}
	}
	s.groups[1] = GroupInfo{ID: 1, Replicas: []string{"a", "x", "y"}, Target: []string{"x", "a", "b"}, Preferred: "x", Size: 3, Term: 70, Index: 9}
	for _, source := range []string{"a", "b"} {
		must(t, s.forceRecovery(&pb.MetaRenew{Group: 1, Life: 1, Heir: source}))
	}
	must(t, s.setReplicas(&pb.MetaSetReplicas{Group: 1, Replicas: []string{"a", "x", "y"}, Term: 99, Index: 99}))
	g := s.groups[1]
	if g.Life != 1 || g.Heir != "a" || g.Preferred != "a" || !slices.Equal(g.Replicas, []string{"a"}) || !slices.Equal(g.Target, []string{"a", "b"}) {
		t.Errorf("the group is %+v", g)
	}
	if err := s.forceRecovery(&pb.MetaRenew{Group: 1, Life: 2, Heir: "x"}); !errors.Is(err, ErrNotFound) {
		t.Errorf("with a server that is forgotten: %v", err)
	}
	if err := s.forceRecovery(&pb.MetaRenew{Group: 2, Life: 1, Heir: "a"}); !errors.Is(err, ErrNotFound) {
		t.Errorf("an unknown group: %v", err)
	}
}

func TestForcedRecoveryChoosesACorruptReplicaIfItHasTheMostReadableEntries(t *testing.T) {
	m := &groupRecovery{cfg: &Config{ClosedReplica: func(_ context.Context, id string, _ uint64) (peer.ClosedReplica, error) {
		switch id {
		case "older":
			return peer.ClosedReplica{}, status.Error(codes.Unimplemented, "")
		case "silent":
			return peer.ClosedReplica{}, context.DeadlineExceeded
		}
		return peer.ClosedReplica{Corrupt: true, ReadableTerm: 2, ReadableIndex: 8, LastIndex: 10}, nil
	}}}
	for last, want := range map[uint64]RecoveryPlan{7: {Heir: "closed", UnreadableEntries: 2}, 8: {Heir: "open"}} {
		r, err := m.considerClosed(t.Context(), RecoveryPlan{Heir: "open"}, peer.Replica{LastTerm: 2, Last: last}, []string{"older", "closed"})
		if err != nil || r.Heir != want.Heir || r.UnreadableEntries != want.UnreadableEntries || !slices.Equal(r.Corrupt, []string{"closed"}) {
			t.Errorf("open replica with %d entries: %+v, %v", last, r, err)
		}
	}
	if _, err := m.considerClosed(t.Context(), RecoveryPlan{}, peer.Replica{}, []string{"silent"}); err == nil {
		t.Error("a node that did not respond was taken to have nothing")
	}
}

// The meta group has gone back to before the only replica moved from c to b.
func TestForcedRecoveryFindsAClosedReplicaOnAnyNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(func(cfg *Config) {
			cfg.Replica = func(_ context.Context, id string, _ uint64) (peer.Replica, error) {
				if strings.HasPrefix(id, "c") {
					return peer.Replica{State: "follower"}, nil
				}
				return peer.Replica{}, errReplicaClosed
			}
			cfg.ClosedReplica = func(_ context.Context, id string, _ uint64) (closed peer.ClosedReplica, _ error) {
				if strings.HasPrefix(id, "b") {
					closed = peer.ClosedReplica{ReadableTerm: peer.FirstTerm(2), ReadableIndex: 8, LastIndex: 8}
				}
				return closed, nil
			}
		}, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m, group := nodes[0].running(), nodes[2].groupOfSize(t, 1, "q")
		for _, state := range []string{"empty", "down"} {
			if time.Sleep(time.Minute); state == "down" {
				nodes[2].stop()
				time.Sleep(time.Minute)
			}
			lost, err := m.Lost(t.Context())
			i := slices.IndexFunc(lost, func(r RecoveryPlan) bool { return r.Group == group })
			if err != nil || i < 0 || lost[i].Heir != nodes[1].id() || lost[i].epoch != 2 {
				t.Errorf("the listed replica is %s: the plans are %+v, %v", state, lost, err)
			}
		}
	})
}

// The promotion of a second voter takes effect at once, but is never committed if that voter fails. The meta group still lists the earlier voters.
func TestAGroupIsLostIfTheVotersInItsLogHaveNoMajority(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		var voters atomic.Value
		voters.Store("")
		c.addAll(func(cfg *Config) {
			cfg.Replica = func(context.Context, string, uint64) (peer.Replica, error) {
				return peer.Replica{State: "follower", LastTerm: 1, Last: 9, Voters: voters.Load().(string)}, nil
			}
		}, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		a := c.named("a")
		for listed, wantLost := range map[string]bool{"": false, a.id(): false, a.id() + " gone": true} {
			voters.Store(listed)
			lost, err := a.running().Lost(t.Context())
			if err != nil || (len(lost) > 0) != wantLost || (wantLost && (lost[0].Heir == "" || !slices.Equal(lost[0].Missing, []string{"gone"}))) {
				t.Errorf("with the voters %q, the lost groups are %+v, %v", listed, lost, err)
			}
		}
	})
}

// The second voter restarts with a replica that it cannot open. It needs a leader to replace that replica, and the leader needs its vote.
func TestAVoterWithAClosedReplicaIsNoPartOfAMajority(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		var voters atomic.Value
		voters.Store("")
		nodes := c.addAll(func(cfg *Config) {
			cfg.Replica = func(_ context.Context, id string, _ uint64) (peer.Replica, error) {
				if !strings.HasPrefix(id, "a") {
					return peer.Replica{}, errReplicaClosed
				}
				return peer.Replica{State: "candidate", LastTerm: 1, Last: 9, Voters: voters.Load().(string)}, nil
			}
		}, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		a, b := nodes[0], nodes[1]
		group := a.groupOfSize(t, 1, "q")
		voters.Store(a.id() + " " + b.id())
		plan, err := a.running().ForceRecovery(t.Context(), group)
		if err != nil || plan.Heir != a.id() || !slices.Equal(plan.Missing, []string{b.id()}) {
			t.Fatalf("the recovery is %+v, %v; want a as the source, and b missing", plan, err)
		}

		// Until its node reopens it, the recovered replica still reports the voters of the earlier recovery epoch.
		voters.Store(a.id() + " gone")
		if plan, err := a.running().ForceRecovery(t.Context(), group); !errors.Is(err, ErrNotLost) {
			t.Errorf("a repeated recovery is %+v, %v; want %v", plan, err, ErrNotLost)
		}
	})
}

// The meta group has gone back to before two of the voters joined the cluster.
func TestRunningVotersCountEvenIfTheMetaGroupDoesNotListTheirNodes(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(func(*Config) {}, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		a := c.named("a")
		gr := a.running().groupRecovery
		for _, running := range []bool{true, false} {
			cfg := *gr.cfg
			cfg.Members = func() []Member {
				return append(a.members(), Member{ID: "d", Alive: running}, Member{ID: "e", Alive: running})
			}
			cfg.Replica = func(context.Context, string, uint64) (peer.Replica, error) {
				return peer.Replica{State: "follower", LastTerm: 1, Last: 9, Voters: a.id() + " d e"}, nil
			}
			lost, err := (&groupRecovery{cfg: &cfg, local: gr.local}).Lost(t.Context())
			if err != nil || (len(lost) == 0) != running {
				t.Errorf("the voters are running: %t; the lost groups are %+v, %v", running, lost, err)
			}
		}
	})
}
