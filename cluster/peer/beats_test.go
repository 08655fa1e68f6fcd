package peer

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// heartbeat sends one heartbeat with the given term. If necessary, it waits for the link to come up.
func heartbeat(t *testing.T, from *Transport, to string, term uint64) (resp raft.AppendEntriesResponse, err error) {
	t.Helper()
	await(t, "a link", 5*time.Second, func() bool {
		err = from.AppendEntries(raft.ServerID(to), "", &raft.AppendEntriesRequest{Term: term}, &resp)
		return !errors.Is(err, errDown)
	})
	synctest.Wait()
	return resp, err
}

// blockMainLoop simulates a disk stall by blocking Raft's main loop until resume is called.
func blockMainLoop(m *member) (resume func()) {
	response := make(chan raft.RPCResponse)
	m.transport.consumer <- raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header("a@1")}, RespChan: response}
	return func() {
		<-response
		synctest.Wait()
	}
}

func TestDeposedLeaderDoesNotAppendEntriesInNewTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		members := cluster(t, memconn.New())
		old := awaitLeader(t, members)
		must(t, old.raft.Barrier(0).Error())
		term, last := old.raft.CurrentTerm()+1, old.raft.LastIndex()
		heartbeat(t, without(members, old)[0].transport, old.id, term)
		if got := old.raft.CurrentTerm(); got != term {
			t.Fatalf("term %d after a heartbeat of term %d", got, term)
		}
		if err := old.raft.Apply([]byte("x"), 0).Error(); !errors.Is(err, raft.ErrNotLeader) {
			t.Errorf("Apply: %v, want %v", err, raft.ErrNotLeader)
		}
		var e raft.Log
		if old.store.GetLog(last+1, &e) == nil && e.Term == term {
			t.Errorf("the deposed leader stored entry %d in term %d, which it never led", e.Index, e.Term)
		}
	})
}

func TestHeartbeatChangesRaftStateOnlyThroughTheMainLoop(t *testing.T) {
	for _, c := range []struct {
		name  string
		state raft.RaftState
		newer uint64
	}{
		{"follower, newer term", raft.Follower, 1},
		{"candidate, same term", raft.Candidate, 0},
		{"candidate, newer term", raft.Candidate, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				network := memconn.New()
				from := startNode(t, network, "a@1", 1).transports.Transport(1)
				defer from.Close()
				m := startMember(t, startNode(t, network, "b@1", 1), 1, voters, raft.NewInmemStore())
				await(t, c.state.String(), 5*time.Second, func() bool { return m.raft.State() == c.state })
				resume := blockMainLoop(m)
				term := m.raft.CurrentTerm()
				resp, err := heartbeat(t, from, m.id, term+c.newer)
				if err == nil && resp.Success {
					t.Error("the heartbeat was acknowledged before Raft had seen it")
				}
				if _, leader := m.raft.LeaderWithID(); m.raft.State() != c.state || m.raft.CurrentTerm() != term || leader != "" {
					t.Errorf("with the main loop blocked: %v in term %d, leader %q", m.raft.State(), m.raft.CurrentTerm(), leader)
				}
				resume()
				if m.raft.State() != raft.Follower || m.raft.CurrentTerm() != term+c.newer {
					t.Errorf("afterward: %v in term %d", m.raft.State(), m.raft.CurrentTerm())
				}
				if resp, err := heartbeat(t, from, m.id, term+c.newer); err != nil || !resp.Success {
					t.Errorf("the next heartbeat: %+v, %v", resp, err)
				}
			})
		})
	}
}

func TestBlockedGroupDoesNotDelayHeartbeats(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		a, b := startNode(t, network, "a@1", 1), startNode(t, network, "b@1", 1)
		first, second := a.transports.Transport(1), a.transports.Transport(2)
		defer first.Close()
		defer second.Close()
		defer blockMainLoop(startMember(t, b, 1, voters, raft.NewInmemStore()))()
		defer blockMainLoop(startMember(t, b, 2, voters, raft.NewInmemStore()))()
		for began := time.Now(); time.Since(began) < time.Minute; {
			heartbeat(t, first, b.id, 2) // a heartbeat with a new term must wait for the blocked main loop
			sent := time.Now()
			if resp, err := heartbeat(t, second, b.id, 1); err != nil || !resp.Success || time.Since(sent) > beatInterval {
				t.Fatalf("a heartbeat of the current term after %v: %+v, %v", time.Since(sent), resp, err)
			}
		}
	})
}

// An acknowledged heartbeat extends the leader's lease even if the follower's Raft has not processed it yet.
func TestAckingAHeartbeatStopsAFollowerFromVotingUntilTheLeaseExpires(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		leader := startNode(t, network, "a@1", 1).transports.Transport(1)
		rival := startNode(t, network, "c@1", 1).transports.Transport(1)
		defer leader.Close()
		defer rival.Close()
		m := startMember(t, startNode(t, network, "b@1", 1), 1, voters, raft.NewInmemStore(), func(c *raft.Config) {
			c.HeartbeatTimeout, c.ElectionTimeout = time.Hour, time.Hour
		})
		resume := blockMainLoop(m)
		time.Sleep(5*time.Second + beatInterval/2)
		voted := make(chan time.Time, 1)
		go func() { // this vote request reaches Raft's main loop before the heartbeat does
			var resp raft.RequestVoteResponse
			if err := rival.RequestVote("b@1", "", &raft.RequestVoteRequest{Term: 2, LastLogIndex: 1, LastLogTerm: 1}, &resp); err != nil || !resp.Granted {
				t.Errorf("vote: %+v, %v", resp, err)
			}
			voted <- time.Now()
		}()
		resp, err := heartbeat(t, leader, m.id, 1)
		acknowledged := time.Now()
		resume()
		if err != nil || !resp.Success {
			t.Errorf("heartbeat: %+v, %v", resp, err)
		}
		if after := (<-voted).Sub(acknowledged); after < m.transports.cfg.Lease {
			t.Errorf("a vote %v after an acknowledged heartbeat", after)
		}
	})
}

// A stale leader's heartbeat must return an error. hashicorp/raft counts even a rejection as contact and would keep leading.
func TestHeartbeatOfAStaleTermFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := startLed(t)
		f.take(3, 1, 1, 0)
		if resp, err := heartbeat(t, f.from, f.id, 2); err == nil {
			t.Errorf("no error, response %+v", resp)
		}
	})
}
