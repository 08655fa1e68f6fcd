package routing

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestManyTargetsStaySortedInSmallBlocks(t *testing.T) {
	r, bindings := rand.New(rand.NewPCG(1, 1)), make(map[queue.ID]int)
	var set targets
	for _, step := range []int{1, 1, -1, -1} {
		for i, n := range r.Perm(5 * maxBlock) {
			to := target{queue: queue.ID(n + 1)}
			if step > 0 {
				set.add(to)
			} else {
				set.remove(to)
			}
			bindings[to.queue] += step
			if bindings[to.queue] == 0 {
				delete(bindings, to.queue)
			}
			if i%101 != 1 {
				continue
			}
			var w walk
			w.visit(&set)
			want := slices.Sorted(maps.Keys(bindings))
			if at := r.IntN(len(want)); !slices.Equal(w.queues, want) || set.many.at(at).queue != want[at] {
				t.Fatalf("got %v, want %v", set.many.queues, want)
			}
			if slices.ContainsFunc(set.many.queues, func(block []queue.ID) bool { return len(block) > maxBlock }) {
				t.Fatalf("a block has more than %d queues", maxBlock)
			}
		}
	}
	if !set.empty() {
		t.Errorf("%v remain", set.many)
	}
}
