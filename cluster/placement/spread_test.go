package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// loadsOf counts the selected queues and the swappable groups of each node.
func loadsOf(nodes []string, groups []Leadership, leaders []string) (loads, swappable []int) {
	loads, swappable = make([]int, len(nodes)), make([]int, len(nodes))
	for i, g := range groups {
		node := slices.Index(nodes, leaders[i])
		loads[node] += g.Selected
		if g.Mobility == Swappable {
			swappable[node]++
		}
	}
	return loads, swappable
}

func leadersOf(groups []Leadership) (leaders []string) {
	for _, g := range groups {
		leaders = append(leaders, g.Leader)
	}
	return leaders
}

func TestLeadersOfSelectedQueuesAreSpreadAcrossNodes(t *testing.T) {
	nodes := []string{"a", "b"}
	group := func(mobility Mobility, selected, queues int, leader string, others ...string) Leadership {
		return Leadership{Leader: leader, Replicas: append(others, leader), Selected: selected, Queues: queues, Mobility: mobility}
	}
	for _, tt := range []struct {
		name   string
		groups []Leadership
		want   []string
	}{
		{"no groups", nil, []string{}},
		{"a single group stays", []Leadership{group(Swappable, 9, 9, "a", "b"), group(Swappable, 0, 0, "b", "a")}, []string{"a", "b"}},
		{"a transfer is preferred to a copy",
			[]Leadership{group(Swappable, 1, 1, "a"), group(Swappable, 1, 1, "a", "b"), group(Swappable, 0, 0, "b", "a")}, []string{"a", "b", "a"}},
		{"the partner with the fewest queues is swapped",
			[]Leadership{group(Fixed, 1, 1, "a", "b"), group(Swappable, 1, 1, "a", "b"), group(Swappable, 0, 7, "b", "a"), group(Swappable, 0, 2, "b", "a")},
			[]string{"a", "b", "b", "a"}},
		{"other groups move only to a replica",
			[]Leadership{group(AmongReplicas, 5, 5, "a"), group(AmongReplicas, 5, 5, "a"), group(AmongReplicas, 1, 1, "a", "b")}, []string{"a", "a", "b"}},
	} {
		if got := Spread(nodes, tt.groups); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// No valid assignment may be better than Spread's result, and a second call must change nothing.
func TestSpreadIsOptimalAndStable(t *testing.T) {
	nodes := []string{"a", "b", "c"}
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		groups := make([]Leadership, 7)
		for i := range groups {
			queues, leader := rng.IntN(30)*min(rng.IntN(4), 1), nodes[rng.IntN(3)]
			groups[i] = Leadership{
				Leader: leader, Replicas: []string{leader, nodes[rng.IntN(3)]}, Selected: queues, Queues: queues,
				Mobility: []Mobility{Swappable, Swappable, Swappable, Swappable, AmongReplicas, Fixed}[rng.IntN(6)],
			}
		}
		before, slots := loadsOf(nodes, groups, leadersOf(groups))
		permitted := func(leaders []string) (sum int, ok bool) {
			for i, g := range groups {
				if (g.Mobility == Fixed && leaders[i] != g.Leader) || (g.Mobility == AmongReplicas && !slices.Contains(g.Replicas, leaders[i])) {
					return 0, false
				}
			}
			loads, swappable := loadsOf(nodes, groups, leaders)
			return squares(loads), slices.Equal(swappable, slots)
		}
		best, trial := squares(before), make([]string, len(groups))
		for n := range 3 * 3 * 3 * 3 * 3 * 3 * 3 {
			for i := range trial {
				trial[i], n = nodes[n%3], n/3
			}
			if sum, ok := permitted(trial); ok {
				best = min(best, sum)
			}
		}
		got := Spread(nodes, groups)
		if sum, ok := permitted(got); !ok || sum != best {
			t.Fatalf("seed %d: %v has %d (permitted: %v), want %d", seed, got, sum, ok, best)
		}
		for i := range groups {
			groups[i].Leader = got[i]
		}
		if again := Spread(nodes, groups); !slices.Equal(again, got) {
			t.Fatalf("seed %d: %v became %v", seed, got, again)
		}
	}
}

func TestSpreadOfALargeCluster(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	var nodes []string
	var groups []Leadership
	for i := range 25 {
		nodes = append(nodes, fmt.Sprint("n", i))
		for range 4 {
			queues := 40*i + rng.IntN(40)
			groups = append(groups, Leadership{Leader: nodes[i], Replicas: nodes[i : i+1], Selected: queues, Queues: queues, Mobility: Swappable})
		}
	}
	if loads, _ := loadsOf(nodes, groups, Spread(nodes, groups)); slices.Max(loads)-slices.Min(loads) > 20 {
		t.Errorf("loads are %v", loads)
	}
}
