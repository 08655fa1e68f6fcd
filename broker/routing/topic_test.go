package routing

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// The keys contain * and # too. A second visit would mean that the cost of a match is not bounded.
func TestTrieVisitsEachMatchingBindingOnceWhileNodesBranchAndShrink(t *testing.T) {
	r, trie := rand.New(rand.NewPCG(1, 1)), newTopic()
	var bound [8]*topology.Binding
	var w walk
	for range 20_000 {
		i := r.IntN(len(bound))
		to := target{queue: queue.ID(i + 1)}
		if bound[i] != nil {
			trie.remove(bound[i], to)
		}
		bound[i] = &topology.Binding{RoutingKey: randomKey(r, "a", "b", "", "*", "#", "#")}
		trie.add(bound[i], to)
		key := randomKey(r, "a", "a", "b", "", "*", "#")
		var want []queue.ID
		for i, b := range bound {
			if b != nil && matches(b.RoutingKey, key) {
				want = append(want, queue.ID(i+1))
			}
		}
		w.queues = nil
		trie.matchKey(&w, key)
		slices.Sort(w.queues)
		if !slices.Equal(w.queues, want) {
			t.Fatalf("key %q reached %v, want %v", key, w.queues, want)
		}
	}
}

func TestTrieNodeDropsItsMapWhenOneChildRemains(t *testing.T) {
	trie, to := newTopic(), target{queue: 1}
	trie.add(&topology.Binding{RoutingKey: "a"}, to)
	trie.add(&topology.Binding{RoutingKey: "b"}, to)
	trie.remove(&topology.Binding{RoutingKey: "a"}, to)
	if trie.root.many != nil || trie.root.child("b") == nil {
		t.Errorf("the root is %+v, want only the child b", trie.root)
	}
}
