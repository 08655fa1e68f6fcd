package queuemove

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/moveplan"
)

// groupTable is a Placement that only creates and lists groups.
type groupTable struct {
	Placement
	nodes  []string
	groups []meta.GroupInfo
}

func (*groupTable) View(f func(*topology.Topology)) { f(topology.New()) }
func (g *groupTable) Groups() []meta.GroupInfo      { return g.groups }

func (g *groupTable) PlaceGroup(leader string, size int) []string {
	return slices.Concat(g.nodes, g.nodes)[slices.Index(g.nodes, leader):][:size]
}

func (g *groupTable) AddGroup(_ context.Context, set []string, size, _ int) error {
	g.groups = append(g.groups, meta.GroupInfo{ID: uint64(len(g.groups) + 1), Preferred: set[0], Size: size, Replicas: set, Target: set})
	return nil
}

// Moves must reuse groups. Only --separate needs a second group of one size on a node.
func TestMovesCreateAtMostTwoGroupsForEachNodeAndSize(t *testing.T) {
	table := &groupTable{nodes: []string{"a", "b", "c"}}
	a, rng := Admin{Meta: table, Nodes: downNode("")}, rand.New(rand.NewPCG(1, 2))
	current := meta.GroupInfo{ID: 1, Preferred: "a", Size: 3, Replicas: table.nodes, Target: table.nodes}
	table.groups = append(table.groups, current)
	for range 2000 {
		p := &proposal{queue: &topology.Queue{}, from: current, groups: table.groups}
		r := moveplan.Request{Node: table.nodes[rng.IntN(3)], Replicas: rng.IntN(4), Separate: rng.IntN(2) == 0}
		err := a.choose(p, meta.Node{ID: r.Node}, r)
		if err == nil && p.to.ID == 0 {
			err = a.ensureTarget(t.Context(), p)
		}
		if err != nil {
			t.Fatalf("%+v: %v", r, err)
		}
		current = p.to
	}
	if got, want := len(table.groups), 2*3*3; got != want {
		t.Errorf("%d groups, want %d", got, want)
	}
}
