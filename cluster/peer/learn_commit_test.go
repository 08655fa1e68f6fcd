package peer

import (
	"testing"
	"testing/synctest"
)

func TestLearnCommitAppliesOnlyEntriesThatMatchTheLeadersLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := startLed(t)
		learn := func(term, index uint64) {
			must(t, f.transport.LearnCommit(t.Context(), term, index))
			synctest.Wait()
		}
		f.take(2, 1, 1, 1, 2, 2, 2)
		learn(2, 5) // not stored yet
		learn(3, 2) // the follower is not in this term yet
		f.wantApplied()
		learn(2, 2)
		f.wantApplied(2)
		f.take(3, 2, 2, 2) // a new leader, which will overwrite entries 3 and 4
		learn(3, 4)
		f.wantApplied(2)
		f.take(3, 2, 2, 2, 3, 3)
		learn(3, 4)
		f.wantApplied(2, 3, 3)
	})
}

func TestLearnCommitDoesNotRecordTheLeaderOfAnotherTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := startLed(t)
		f.take(2, 1, 1, 1, 2, 2, 2)
		_, before := f.transport.raft.Load().LeaderWithID()
		f.transport.stepDown.latest.Store(&termLeader{term: 3, id: "successor"})
		must(t, f.transport.LearnCommit(t.Context(), 2, 2))
		if _, after := f.transport.raft.Load().LeaderWithID(); after != before {
			t.Errorf("the leader of term 2 changed from %q to %q", before, after)
		}
	})
}
