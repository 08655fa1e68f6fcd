package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestLeaderSwapsBalanceQueuesAcrossNodes(t *testing.T) {
	group := func(id uint64, queues int, preferred string, others ...string) Group {
		return Group{ID: id, Preferred: preferred, Queues: queues, Replicas: append([]string{preferred}, others...)}
	}
	nodes := []Node{{ID: "a"}, {ID: "b"}, {ID: "c", Closed: true}}
	tests := []struct {
		name       string
		groups     []Group
		more, less uint64
	}{
		{"a full group for an empty one", []Group{group(1, 50, "a"), group(2, 50, "a"), group(3, 0, "b")}, 1, 3},
		{"a single group stays", []Group{group(1, 50, "a"), group(2, 0, "b")}, 0, 0},
		{"a tenth is even", []Group{group(1, 55, "a"), group(2, 4, "a"), group(3, 53, "b"), group(4, 0, "b")}, 0, 0},
		{"the most balancing swap is chosen", []Group{group(1, 70, "a"), group(2, 30, "a"), group(3, 20, "b")}, 1, 3},
		{"rather where replicas are", []Group{group(1, 50, "a"), group(2, 50, "a", "b"), group(3, 0, "b")}, 2, 3},
		{"nothing for nor from closed nodes", []Group{group(1, 50, "a"), group(2, 50, "a"), group(3, 0, "c")}, 0, 0},
		{"a few stay where their clients are", []Group{group(1, 4, "a"), group(2, 4, "a"), group(3, 0, "b")}, 0, 0},
		{"no queues", []Group{group(1, 0, "a"), group(2, 0, "b")}, 0, 0},
	}
	for _, tt := range tests {
		if more, less, ok := Exchange(nodes, tt.groups); more != tt.more || less != tt.less || ok != (tt.more > 0) {
			t.Errorf("%s: %d and %d, %v, want %d and %d", tt.name, more, less, ok, tt.more, tt.less)
		}
	}
}

// Swapping terminates. The queues are then spread over the nodes as evenly as the group sizes allow.
func TestLeaderSwappingTerminates(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		nodes := make([]Node, 2+rng.IntN(6))
		var groups []Group
		total, largest := 0, 0
		for i := range nodes {
			nodes[i].ID = fmt.Sprintf("n%d", i)
			for range 4 {
				g := Group{ID: uint64(len(groups)), Preferred: nodes[i].ID, Queues: rng.IntN(100) * rng.IntN(2)}
				total, largest = total+g.Queues, max(largest, g.Queues)
				groups = append(groups, g)
			}
		}
		for exchanges := 0; ; exchanges++ {
			more, less, ok := Exchange(nodes, groups)
			if !ok {
				break
			}
			if exchanges > 100 {
				t.Fatalf("seed %d: no end", seed)
			}
			groups[more].Preferred, groups[less].Preferred = groups[less].Preferred, groups[more].Preferred
		}
		leads := make(map[string]int)
		for _, g := range groups {
			leads[g.Preferred] += g.Queues
		}
		var all []int
		for _, n := range nodes {
			all = append(all, leads[n.ID])
		}
		if even := total / len(nodes); slices.Max(all)-slices.Min(all) > largest+even/5+2 {
			t.Errorf("seed %d: %v, and the largest group has %d", seed, all, largest)
		}
	}
}
