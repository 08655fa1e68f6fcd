package meta

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// drainedToLeave puts a node into maintenance mode and moves the meta group's leadership away from it.
func drainedToLeave(t *testing.T, n *simNode) *Meta {
	t.Helper()
	m := n.running()
	must(t, errors.Join(m.Maintain(t.Context(), true), m.TransferLeadership()))
	return m
}

func TestClusterCanShrinkToOneNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(nil, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		last := nodes[2].running()
		for _, n := range nodes[:2] {
			if err := drainedToLeave(t, n).Leave(t.Context()); err != nil {
				t.Fatalf("%s leaves: %v", n.id(), err)
			}
			n.stop()
			if err := last.Current(t.Context()); err != nil {
				t.Fatalf("without %s: %v", n.id(), err)
			}
			if _, known := last.Node(n.id()); known || slices.ContainsFunc(last.Groups(), func(g GroupInfo) bool { return g.Hosts(n.id()) }) {
				t.Errorf("%s has left: nodes %v, groups %+v", n.id(), last.Nodes(), last.Groups())
			}
		}
		if _, err := last.Apply(t.Context(), declare("q")); err != nil {
			t.Errorf("the last node decides nothing: %v", err)
		}
	})
}

func TestLeaveFailsIfClusterNeedsTheNode(t *testing.T) {
	t.Run("gossip knows that another is down", func(t *testing.T) { neededStays(t, false) })
	t.Run("gossip does not know yet", func(t *testing.T) { neededStays(t, true) })
}

func neededStays(t *testing.T, gossipLags bool) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.simulateMoves(t)
		nodes := c.addAll(nil, "a", "b", "c")
		c.awaitPlacement(t, 12, "a", "b", "c")
		m := drainedToLeave(t, nodes[0])
		c.unaware.Store(gossipLags)
		nodes[2].stop()
		time.Sleep(15 * time.Second)
		if err := m.Leave(t.Context()); !errors.Is(err, ErrCannotLeave) {
			t.Errorf("Leave while one of the two others is down: %v, want %v", err, ErrCannotLeave)
		}
		if slices.ContainsFunc(m.Groups(), func(g GroupInfo) bool { return !slices.Contains(g.Target, nodes[0].id()) }) {
			t.Errorf("replicas move all the same: %+v", m.Groups())
		}
	})
}
