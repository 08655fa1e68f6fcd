package peer

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cluster/tick"
)

func TestOnlyARepeatedCommitIndexAfterAPauseIsPostponed(t *testing.T) {
	var seen repetitions
	now, at := time.Now(), streamPosition{leaderTerm: 2, index: 7, term: 2}
	for i, step := range []struct {
		after    time.Duration
		request  emptyAppend
		repeated bool
	}{
		{0, emptyAppend{at, 6}, false},
		{time.Second, emptyAppend{at, 7}, false},
		{time.Second, emptyAppend{at, 7}, true},
		{time.Millisecond, emptyAppend{at, 7}, false},
		{time.Second, emptyAppend{at, 7}, true},
		{time.Second, emptyAppend{streamPosition{leaderTerm: 2, index: 8, term: 2}, 7}, false},
	} {
		now = now.Add(step.after)
		if got := seen.observe(step.request, now); got != step.repeated {
			t.Errorf("step %d: repeated is %v, want %v", i, got, step.repeated)
		}
	}
}

// idleGroup returns a group whose followers have known the commit index for some time.
func idleGroup(t *testing.T) (leader *member, followers []*member) {
	t.Helper()
	members := cluster(t, memconn.New())
	leader = awaitLeader(t, members)
	must(t, leader.raft.Apply([]byte("first"), 0).Error())
	time.Sleep(10 * time.Second)
	return leader, without(members, leader)
}

func TestIdleFollowerIsContactedOnlyWithTheHeartbeats(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, followers := idleGroup(t)
		for range 50 {
			time.Sleep(tick.Until(beatInterval) + beatInterval - time.Millisecond)
			for _, f := range followers {
				if at := f.raft.LastContact(); !at.Equal(at.Truncate(beatInterval)) {
					t.Fatalf("%s was contacted %v after a batch of heartbeats", f.id, at.Sub(at.Truncate(beatInterval)))
				}
			}
		}
	})
}

func TestPostponedRequestDelaysNoEntry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader, _ := idleGroup(t)
		for i := range 50 {
			time.Sleep(5*time.Second + time.Duration(i)*10*time.Millisecond)
			began := time.Now()
			must(t, leader.raft.Apply([]byte("next"), 0).Error())
			if took := time.Since(began); took != 0 {
				t.Fatalf("commit %d waited for %v", i, took)
			}
		}
	})
}

func TestReopenedReplicaOfAnIdleGroupLearnsTheCommitIndex(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader, followers := idleGroup(t)
		followers[0].leave()
		reopened := startMember(t, followers[0].node, 1, voters, followers[0].store)
		// One repetition finds the stream closed, and the next one opens a new stream. Each takes up to two CommitTimeouts.
		await(t, "the first entry", 4*time.Second+2*beatInterval, func() bool { return reopened.fsm.count() == 1 })
		if leader.raft.State() != raft.Leader {
			t.Error("the leader changed")
		}
	})
}
