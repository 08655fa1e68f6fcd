package peer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cluster/tick"
)

// queuedBeats returns the number of heartbeats queued for m's next batch to the given peer.
func queuedBeats(t *testing.T, m *member, to string) int {
	t.Helper()
	synctest.Wait()
	c, err := m.transport.all.cfg.Conns.conn(to)
	if err != nil {
		t.Fatal(err)
	}
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	return len(c.link.waiting)
}

func TestHeartbeatIsQueuedBeforeTheRaftTimerFires(t *testing.T) {
	bubble(t, func(t *testing.T) {
		members := cluster(t, memconn.New())
		leader := awaitLeader(t, members)
		time.Sleep(5 * time.Second)
		// Poll over several batches, because beatAhead skips a batch if it finds Raft's main loop busy.
		for _, follower := range without(members, leader) {
			await(t, "a heartbeat that is queued before Raft's timer fires", time.Minute, func() bool {
				time.Sleep(tick.Until(beatInterval) + 50*time.Millisecond)
				return queuedBeats(t, leader, follower.id) == 1
			})
		}
	})
}

func TestBlockedLeaderKeepsSendingHeartbeats(t *testing.T) {
	bubble(t, func(t *testing.T) {
		members := cluster(t, memconn.New())
		leader := awaitLeader(t, members)
		time.Sleep(5 * time.Second)
		defer blockMainLoop(leader)()
		time.Sleep(2 * time.Minute) // enough heartbeat batches to overflow Raft's VerifyLeader queue
		for _, follower := range without(members, leader) {
			if silence := time.Since(follower.raft.LastContact()); silence > beatInterval {
				t.Errorf("%s has had no heartbeat for %v", follower.id, silence)
			}
		}
	})
}

func TestClosingATransportDiscardsItsQueuedHeartbeats(t *testing.T) {
	bubble(t, func(t *testing.T) {
		members := cluster(t, memconn.New())
		leader := awaitLeader(t, members)
		time.Sleep(5 * time.Second)
		time.Sleep(tick.Until(beatInterval) + 300*time.Millisecond)
		follower := without(members, leader)[0].id
		before := queuedBeats(t, leader, follower)
		leader.leave()
		if after := queuedBeats(t, leader, follower); before != 1 || after != 0 {
			t.Errorf("%d heartbeats were queued before Close and %d after it, want 1 and 0", before, after)
		}
	})
}
