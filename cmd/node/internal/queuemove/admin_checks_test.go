package queuemove

import (
	"testing"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// A group replaces lost replicas only up to its size, which add_member does not raise.
func TestAGroupWithAddedMembersIsNoSubstituteForALargerOne(t *testing.T) {
	nodes := []string{"a", "b", "c"}
	three := meta.GroupInfo{ID: 1, Size: 3, Replicas: nodes, Target: nodes}
	grown := meta.GroupInfo{ID: 2, Size: 1, Replicas: nodes, Target: nodes}
	for _, requested := range []int{0, 3} {
		if p := (proposal{queue: &topology.Queue{}, from: three, to: grown}); p.checkCount(requested) == nil {
			t.Errorf("with --replicas %d, a queue may move from a group of size 3 to one of size 1", requested)
		}
		if p := (proposal{queue: &topology.Queue{}, from: grown, to: three}); p.checkCount(requested) != nil {
			t.Errorf("with --replicas %d: %v", requested, p.checkCount(requested))
		}
	}
}
