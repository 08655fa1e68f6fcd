package meta

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// Replica changes made by an operator take effect, and automatic placement does not undo them.
func TestManualReplicaPlacementIsNotUndoneAutomatically(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(nil, "a", "b", "c", "d", "e")
		names := []string{"a", "b", "c", "d", "e"}
		c.awaitPlacement(t, 20, names...)
		m := c.named("a").running()
		group := m.Groups()[0]
		name := func(id string) string { n, _ := m.Node(id); return n.Name }
		now := func() GroupInfo { g, _ := m.Group(group.ID); return g }
		settled := func() { eventually(t, time.Minute, "replicas are moved", func() bool { return now().settled() }) }

		to := group.Target[slices.IndexFunc(group.Target, func(id string) bool { return id != group.Preferred })]
		if err := m.Lead(t.Context(), group.ID, name(to)); err != nil {
			t.Fatalf("lead: %v", err)
		}
		time.Sleep(30 * time.Second)
		if now().Preferred != to {
			t.Errorf("%s is to lead, not %s", now().Preferred, to)
		}
		c.awaitPlacement(t, 20, names...) // every node still leads its share of the groups

		if err := m.RemoveReplica(t.Context(), group.ID, name(to)); err != nil {
			t.Fatalf("remove the replica that leads: %v", err)
		}
		if g := now(); slices.Contains(g.Target, to) || len(g.Target) != 3 || g.Preferred == to {
			t.Errorf("without %s: %+v", to, g)
		}
		settled()
		spare := names[slices.IndexFunc(names, func(n string) bool {
			return !slices.ContainsFunc(now().Target, func(id string) bool { return name(id) == n })
		})]
		if err := errors.Join(m.AddReplica(t.Context(), group.ID, spare), m.AddReplica(t.Context(), group.ID, spare)); err != nil {
			t.Fatalf("add: %v", err)
		}
		settled()
		time.Sleep(30 * time.Second)
		if g := now(); len(g.Replicas) != 4 {
			t.Errorf("one more: %+v", g)
		}
		for _, count := range []int{3, 9} { // 3 is below the current replica count, and 9 exceeds the number of nodes
			before := now().Target
			if err := m.GrowGroup(t.Context(), group.ID, count); err != nil {
				t.Fatalf("grow to %d: %v", count, err)
			}
			settled()
			if g := now(); len(g.Replicas) != max(len(before), min(count, len(names))) || !slices.Equal(g.Target[:len(before)], before) {
				t.Errorf("grown to %d: %+v", count, g)
			}
		}
	})
}

func TestImpossibleReplicaPlacementRequestsAreRejected(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		c.addAll(nil, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m := c.named("a").running()
		group := m.Groups()[0].ID
		if err := m.RemoveReplica(t.Context(), group, "b"); !errors.Is(err, ErrNoOther) {
			t.Errorf("remove one of three on three nodes: %v", err)
		}
		must(t, m.EnsureGroup(t.Context(), 1))
		groups := m.Groups()
		single := groups[slices.IndexFunc(groups, func(g GroupInfo) bool { return g.Size == 1 })]
		leads, _ := m.Node(single.Preferred)
		if err := m.RemoveReplica(t.Context(), single.ID, leads.Name); err != nil {
			t.Errorf("remove the only one, though others could have it: %v", err)
		}
		if err := m.AddReplica(t.Context(), group, "x"); !errors.Is(err, ErrNotFound) {
			t.Errorf("add on an unknown node: %v", err)
		}
		if err := m.AddReplica(t.Context(), 999, "a"); !errors.Is(err, ErrNotFound) {
			t.Errorf("add to an unknown group: %v", err)
		}
		if err := m.GrowGroup(t.Context(), 999, 5); !errors.Is(err, ErrNotFound) {
			t.Errorf("grow an unknown group: %v", err)
		}
		c.named("c").stop()
		time.Sleep(2 * time.Second)
		for _, g := range m.Groups() {
			if n, _ := m.Node(g.Preferred); n.Name == "c" {
				continue
			}
			if err := m.Lead(t.Context(), g.ID, "c"); !errors.Is(err, ErrNotRunning) {
				t.Errorf("lead by a node that is down: %v", err)
			}
			break
		}
	})
}
