package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

// cluster returns four groups per node. The first groups get queues with the given loads.
func cluster(nodes int, loads ...[]float64) []Group {
	groups, id := make([]Group, 4*nodes), queue.ID(0)
	for i := range groups {
		groups[i] = Group{ID: uint64(i + 1), Node: fmt.Sprint("n", i/4+1)}
		if i < len(loads) {
			for _, load := range loads[i] {
				id++
				groups[i].add(Queue{ID: id, Load: load})
			}
		}
	}
	return groups
}

func (g *Group) add(q Queue) {
	g.Queues, g.Count, g.Low, g.High = append(g.Queues, q), g.Count+1, g.Low+q.Load, g.High+q.Load
}

// apply carries out a move, and checks what every move must respect.
func apply(t *testing.T, groups []Group, m Move) (from, to *Group) {
	t.Helper()
	to = &groups[m.To-1]
	for i := range groups {
		from = &groups[i]
		if at := slices.IndexFunc(from.Queues, func(q Queue) bool { return q.ID == m.Queue }); at >= 0 {
			q := from.Queues[at]
			if q.Fixed || to.Closed || to == from || to.Replicas != from.Replicas || (from.Pinned && to.Node != from.Node) || m.Reason == "" {
				t.Fatalf("%+v moves %+v from %+v to %+v", m, q, from, to)
			}
			from.Queues, from.Count, from.Low, from.High = slices.Delete(from.Queues, at, at+1), from.Count-1, from.Low-q.Load, from.High-q.Load
			to.add(q)
			return from, to
		}
	}
	t.Fatalf("%+v moves an unknown queue", m)
	return nil, nil
}

func randomCluster(rng *rand.Rand, busiest float64) []Group {
	groups, id := cluster(1+rng.IntN(5)), queue.ID(0)
	for i := range groups {
		g := &groups[i]
		g.Pinned, g.Closed, g.Replicas.Placed = rng.IntN(10) == 0, rng.IntN(10) == 0, rng.IntN(8)/7
		count, busy := rng.IntN(2)*rng.IntN(12), rng.Float64()*busiest
		for range count {
			id++
			g.add(Queue{ID: id, Load: busy * min(1, 2*rng.Float64()) / float64(count), Fixed: rng.IntN(10) == 0})
		}
	}
	return groups
}

// unevenness returns the sums of the squared loads of the nodes and of the groups.
func unevenness(groups []Group) (ofNodes, ofGroups float64) {
	nodes := make(map[string]float64)
	for _, g := range groups {
		nodes[g.Node] += g.Low
		ofGroups += g.Low * g.Low
	}
	for _, load := range nodes {
		ofNodes += load * load
	}
	return ofNodes, ofGroups
}

func TestEveryMoveHelpsAndASteadyLoadEndsThem(t *testing.T) {
	total := 0
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		groups := randomCluster(rng, 1.3)
		for moves := 0; ; moves++ {
			m, ok := Next(groups)
			shuffled := slices.Clone(groups)
			rng.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
			if again, _ := Next(shuffled); again != m {
				t.Fatalf("seed %d: %+v, but in another order %+v", seed, m, again)
			}
			if !ok {
				total += moves
				break
			}
			nodesBefore, groupsBefore := unevenness(groups)
			from, to := apply(t, groups, m)
			nodesAfter, groupsAfter := unevenness(groups)
			if local := from.Node == to.Node; (local && groupsAfter >= groupsBefore) || (!local && nodesAfter >= nodesBefore) || moves > 100 {
				t.Fatalf("seed %d: move %d, %+v, does not help", seed, moves, m)
			}
		}
	}
	if total < 500 {
		t.Errorf("only %d moves were tested", total)
	}
}

func TestAQuietClusterMovesNothing(t *testing.T) {
	for seed := range uint64(500) {
		if m, ok := Next(randomCluster(rand.New(rand.NewPCG(seed, 0)), 0.12)); ok {
			t.Fatalf("seed %d: %+v", seed, m)
		}
	}
}

func TestNextMove(t *testing.T) {
	burst := cluster(1, []float64{0.45, 0.45})
	burst[0].Low = 0.3
	for name, c := range map[string]struct {
		groups []Group
		want   Move
	}{
		"two busy queues are separated": {
			cluster(1, []float64{0.45, 0.45}), Move{1, 2, "queue group 1 stays 90% busy, and the queue has 50% of its traffic"},
		},
		"a node with all the load gives some away": {
			cluster(2, []float64{0.3, 0.3}), Move{1, 5, "node n1 stays at 200% of an even share of the load, and node n2 has 0%"},
		},
		"a burst moves nothing":                    {groups: burst},
		"one busy queue stays with its quiet ones": {groups: cluster(3, []float64{0.9, 0.01, 0.01})},
		"a small imbalance is tolerated":           {groups: cluster(2, []float64{0.3, 0.3}, []float64{0.2}, nil, nil, []float64{0.4})},
	} {
		if got, _ := Next(c.groups); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestPackingKeepsLeadersAndLimitsAndIsNotUndone(t *testing.T) {
	total := 0
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		groups, limit := randomCluster(rng, 0.12), 1+rng.IntN(30)
		for round := 0; ; round++ {
			moves := Pack(groups, limit)
			if total += len(moves); len(moves) == 0 {
				break
			}
			for _, m := range moves {
				if from, to := apply(t, groups, m); from.Node != to.Node || to.Count > limit || round > 2 {
					t.Fatalf("seed %d, round %d: %+v from %+v to %+v, with a limit of %d", seed, round, m, from, to, limit)
				}
			}
		}
		if m, ok := Next(groups); ok {
			t.Fatalf("seed %d: after packing, %+v", seed, m)
		}
	}
	if total < 500 {
		t.Errorf("only %d moves were tested", total)
	}
}

func TestPackingLeavesBusyGroupsAlone(t *testing.T) {
	got := Pack(cluster(1, []float64{0}, []float64{0, 0}, []float64{0.3}), 10)
	if want := []Move{{1, 2, PackReason}}; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestASmallQueueMovesBeforeALargeOneThatHelpsAsMuch(t *testing.T) {
	groups := cluster(1, []float64{0.4, 0.3, 0.1})
	for _, c := range []struct {
		bytes uint64
		want  queue.ID
	}{{1 << 20, 1}, {1 << 30, 2}} {
		groups[0].Queues[0].Bytes = c.bytes
		if m, ok := Next(groups); !ok || m.Queue != c.want {
			t.Errorf("with %d bytes in the busiest queue: %+v, want queue %d", c.bytes, m, c.want)
		}
	}
}
