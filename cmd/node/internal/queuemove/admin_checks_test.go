package queuemove

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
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

// downNode is a Liveness in which only the named node is down.
type downNode string

func (n downNode) Alive(id string) bool { return id != string(n) }
func (downNode) CannotLead(string) bool { return false }

// lateSpace is a Space in which the queue's leader and node c respond only from the given times.
type lateSpace struct{ leader, c time.Time }

func (s lateSpace) QueueBytes(context.Context, queue.ID) (uint64, bool) {
	return 1, !time.Now().Before(s.leader)
}

func (s lateSpace) SpareBytes(context.Context) map[string]uint64 {
	if time.Now().Before(s.c) {
		return map[string]uint64{"a": 9, "b": 9}
	}
	return map[string]uint64{"a": 9, "b": 9, "c": 9}
}

func TestAMoveWaitsForMeasurementsThatAreOnlyLate(t *testing.T) {
	nodes := []string{"a", "b", "c"}
	for name, c := range map[string]struct {
		leader, c, waits time.Duration
		down             downNode
		refused          bool
	}{
		"all respond":            {},
		"an election":            {leader: 2 * time.Second, waits: 2 * time.Second},
		"a busy node":            {c: time.Second, waits: time.Second},
		"a leader that is stuck": {leader: time.Hour, waits: measureWait, refused: true},
		"a node that is down":    {c: time.Hour, down: "c", refused: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			a := Admin{Nodes: c.down, Space: lateSpace{began.Add(c.leader), began.Add(c.c)}}
			p := &proposal{queue: &topology.Queue{}, from: meta.GroupInfo{ID: 1, Replicas: nodes}, to: meta.GroupInfo{ID: 2, Replicas: nodes}}
			if err := a.checkGroups(t.Context(), p); (err != nil) != c.refused || time.Since(began) != c.waits {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
		})
	}
}
