package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/peer"
)

func (m *Meta) declare(t *testing.T, name string, group uint64) {
	t.Helper()
	if _, _, err := m.Propose(t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: group}}); err != nil {
		t.Fatal(err)
	}
}

// New nodes take over the leadership of some existing queues. After that, the placement is stable.
func TestNewNodesTakeOverTheirShareOfQueueLeadership(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(nil, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m := c.named("a").running()
		const each = 10
		for _, g := range m.Groups() {
			for i := range each {
				m.declare(t, fmt.Sprint(g.ID, "-", i), g.ID)
			}
		}
		c.addAll(nil, "d", "e")
		names := []string{"a", "b", "c", "d", "e"}
		c.awaitPlacement(t, 20, names...)
		leads := func() (all []int) {
			by := make(map[string]int)
			groups := m.Groups() // not inside View, which holds the same read lock
			m.View(func(top *topology.Topology) {
				for _, g := range groups {
					by[g.Preferred] += top.CountIn(g.ID)
				}
			})
			for _, name := range names {
				all = append(all, by[c.named(name).id()])
			}
			return all
		}
		defer func() { t.Log("queues that the nodes lead:", leads()) }()
		eventually(t, 5*time.Minute, "all lead a share of the queues", func() bool { return slices.Min(leads()) >= 2*each && slices.Max(leads()) <= 3*each })
		c.awaitPlacement(t, 20, names...)
		before := m.Groups()
		time.Sleep(5 * time.Minute)
		for i, g := range m.Groups() {
			if g.Preferred != before[i].Preferred || !slices.Equal(g.Target, before[i].Target) {
				t.Errorf("the placement is not stable: %+v was %+v", g, before[i])
			}
		}
	})
}

// A leader chosen by an operator remains the leader until Rebalance is called.
func TestPinnedLeaderStaysUntilRebalance(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(nil, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m, a, b := c.named("a").running(), c.named("a").id(), c.named("b").id()
		of := func(id string) uint64 {
			groups := m.Groups()
			return groups[slices.IndexFunc(groups, func(g GroupInfo) bool { return g.Preferred == id })].ID
		}
		leads := func(group uint64) string { g, _ := m.Group(group); return g.Preferred }
		chosen, other := of(a), of(b)
		for i := range 50 {
			m.declare(t, fmt.Sprint("chosen-", i), chosen)
			m.declare(t, fmt.Sprint("other-", i), other)
		}
		must(t, m.Lead(t.Context(), chosen, "b"))
		eventually(t, 5*time.Minute, "another group goes in its place", func() bool { return leads(other) != b })
		time.Sleep(5 * time.Minute)
		if leads(chosen) != b {
			t.Errorf("%s leads, not %s", leads(chosen), b)
		}

		// Pin both groups to b until the next Rebalance.
		must(t, errors.Join(m.Lead(t.Context(), other, "b"), m.Lead(t.Context(), chosen, "b")))
		time.Sleep(5 * time.Minute)
		if leads(chosen) != b || leads(other) != b {
			t.Errorf("%s and %s lead, not %s", leads(chosen), leads(other), b)
		}
		must(t, m.Rebalance(t.Context()))
		eventually(t, 5*time.Minute, "the two are led apart", func() bool { return leads(chosen) != leads(other) })
	})
}

// Only a few groups get new replicas at a time, even if many groups need them and the moves are slow. A stuck move does not count toward
// the limit.
func TestConcurrentReplicaMovesAreLimited(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		var filled atomic.Bool              // if set, the new replicas stop making progress
		var began atomic.Pointer[time.Time] // start time of the process that receives the replicas
		start := func() { now := time.Now(); began.Store(&now) }
		start()
		c.addAll(func(cfg *Config) {
			cfg.Replica = func(context.Context, string, uint64) (peer.Replica, error) {
				if filled.Load() {
					return peer.Replica{Last: 1, Received: 1 << 30}, nil
				}
				return peer.Replica{Last: 1, Received: uint64(time.Since(*began.Load()) / time.Second)}, nil
			}
		}, "a", "b", "c", "d", "e")
		c.awaitPlacement(t, 20, "a", "b", "c", "d", "e")
		c.lazy.Store(true)
		c.named("e").stop()
		time.Sleep(time.Second)
		m := c.named("a").running()
		must(t, m.Forget(t.Context(), "e", false))
		time.Sleep(30 * time.Second)
		moving := func() (count int) {
			for _, g := range m.Groups() {
				if slices.ContainsFunc(g.Target, func(id string) bool { return !slices.Contains(g.Replicas, id) }) {
					count++
				}
			}
			return count
		}
		if count := moving(); count != movesAtOnce {
			t.Errorf("%d groups get new replicas at once, want %d", count, movesAtOnce)
		}
		for range 2 {
			time.Sleep(moveTime + 2*movePollInterval)
			if count := moving(); count != movesAtOnce {
				t.Errorf("%d groups get new replicas while %d are catching up, want no more", count, movesAtOnce)
			}
			start() // simulate a restart, which resets the transfer's progress to zero
		}
		filled.Store(true)
		time.Sleep(moveTime + 2*movePollInterval)
		if count := moving(); count != 2*movesAtOnce {
			t.Errorf("%d groups get new replicas once %d are stuck, want %d", count, movesAtOnce, 2*movesAtOnce)
		}
		c.lazy.Store(false)
		c.awaitPlacement(t, 20, "a", "b", "c", "d")
	})
}

// Below level 6, the policies of a group's queues set the group's replica count. The count is capped at the number of nodes.
func TestReplicaCountFollowsQueuePolicies(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(knows(level.Fifth), "a", "b", "c", "d")
		c.awaitPlacement(t, 16, "a", "b", "c", "d")
		m := c.named("a").running()
		m.declare(t, "wide", 1)
		m.declare(t, "usual", 2)
		if _, _, err := m.Propose(t.Context(), topology.SetPolicy{VHost: "/", Policy: policy.Policy{
			Name: "five", Pattern: "^wide$", ApplyTo: "queues", Definition: map[string]any{policy.TargetGroupSize: int64(5)}}}); err != nil {
			t.Fatal(err)
		}
		size := func(id uint64) int { g, _ := m.Group(id); return len(g.Replicas) }
		eventually(t, time.Minute, "a replica on each of four nodes", func() bool { return size(1) == 4 })
		c.addAll(knows(level.Fifth), "e")
		eventually(t, 3*time.Minute, "and on the fifth", func() bool { return size(1) == 5 })
		if size(2) != 3 {
			t.Errorf("another group has %d replicas", size(2))
		}
	})
}

// When a node leads too many groups, only unpinned groups get a new leader.
func TestPinnedGroupsAreNotReassigned(t *testing.T) {
	leading := &placer{cfg: &Config{Replicas: 1, GroupsPerNode: 1}}
	var v view
	for id := uint64(1); id <= 3; id++ {
		v.groups = append(v.groups, GroupInfo{ID: id, Replicas: []string{"a"}, Target: []string{"a"}, Preferred: "a", Size: 1, Chosen: id != 2})
	}
	if g, ok := leading.surplus(v, leading.preferring(v), "b"); !ok || g.ID != 2 {
		t.Errorf("group %d, %v; want 2", g.ID, ok)
	}
	v.groups[1].Chosen = true
	if g, ok := leading.surplus(v, leading.preferring(v), "b"); ok {
		t.Errorf("group %d is taken from whom an operator has chosen", g.ID)
	}
}

func TestSwapsLeavePackedAndPinnedQueuesAlone(t *testing.T) {
	for name, tc := range map[string]struct{ placesQueues, pinned, swaps bool }{
		"spread": {swaps: true}, "packed": {placesQueues: true}, "pinned": {pinned: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				c.simulateMoves(t)
				c.addAll(func(cfg *Config) { cfg.PlacesQueues = tc.placesQueues }, "a", "b", "c")
				c.awaitPlacement(t, 12, "a", "b", "c")
				m := c.named("a").running()
				before := m.Groups()
				for _, g := range before {
					if g.Preferred != c.named("a").id() {
						continue
					}
					for i := range 10 {
						m.declare(t, fmt.Sprint(g.ID, "-", i), g.ID)
					}
					pin := topology.BeginMove{From: g.ID, To: g.ID, Pinned: tc.pinned}
					m.View(func(top *topology.Topology) { pin.ID = top.LastID() })
					if _, err := m.Apply(t.Context(), pin); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(2 * unevenTime)
				if same := slices.EqualFunc(before, m.Groups(), func(a, b GroupInfo) bool { return a.Preferred == b.Preferred }); same == tc.swaps {
					t.Errorf("the leaders have changed: %v, want %v", !same, tc.swaps)
				}
			})
		})
	}
}

func TestAGroupThatAPolicyHasGrownKeepsItsReplicasAtLevel6(t *testing.T) {
	v := view{level: level.Sixth, sizes: map[uint64]int{1: 5}}
	for _, target := range [][]string{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}} {
		if got := v.size(GroupInfo{ID: 1, Size: 3, Target: target}); got != len(target) {
			t.Errorf("a group with %d replicas is to have %d", len(target), got)
		}
	}
}
