package peer

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/security"
)

// watchLeases watches the members for the duration d. It fails the test if two members ever hold a lease at the same time.
func watchLeases(t *testing.T, d time.Duration, members ...*member) {
	t.Helper()
	for start := time.Now(); time.Since(start) < d; time.Sleep(time.Millisecond) {
		var holders []string
		for _, m := range members {
			if leased(m) {
				holders = append(holders, m.id)
			}
		}
		if len(holders) > 1 {
			t.Fatalf("%v hold a lease at the same time, after %v", holders, time.Since(start))
		}
	}
}

func forceElection(t *testing.T, m *member) {
	t.Helper()
	if _, err := m.transport.callRaft(t.Context(), raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: header(m.id)}}); err != nil {
		t.Fatal(err)
	}
}

func TestLeasesDoNotOverlapWhenConnectionsAreRefused(t *testing.T) {
	for name, refusing := range map[string]int{"by one follower": 1, "by all followers": 2} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := newFirewall()
				leader, followers := stableCluster(t, f)
				f.between(proxyDown, leader, followers[:refusing]...)
				watchLeases(t, 2*time.Second, append(followers, leader)...)
				if !leased(leader) && !leased(followers[0]) && !leased(followers[1]) {
					t.Error("no member has a lease after 2 s")
				}
			})
		})
	}
}

// If leader 2 transfers leadership while waiting for leader 1's lease to expire, leader 3 must also wait.
func TestLeasesDoNotOverlapWhenAForcedElectionIsFollowedByATransfer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		leader, followers := stableCluster(t, f)
		must(t, leader.raft.Apply([]byte("x"), time.Second).Error()) // renews the lease
		time.Sleep(time.Millisecond)
		f.network.Vanish(security.NodeName(leader.id))
		second, third := followers[0], followers[1]
		forceElection(t, second)
		awaitLeader(t, followers)
		must(t, second.raft.LeadershipTransferToServer(raft.ServerID(third.id), raft.ServerAddress(third.id)).Error())
		watchLeases(t, time.Second, leader, second, third)
		if !leased(third) {
			t.Error("the third leader has no lease after 1 s")
		}
	})
}

// A forced election makes a voter's Raft forget its leader, even if the candidate loses. The voter must still honor that leader's lease.
func TestVoterStillHonorsTheLeaderLeaseAfterAFailedForcedElection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		leader, followers := stableCluster(t, f)
		must(t, leader.raft.Apply([]byte("x"), time.Second).Error())
		f.network.Vanish(security.NodeName(leader.id))
		candidate, voter := followers[0].transport, raft.ServerID(followers[1].id)
		term := leader.raft.CurrentTerm()
		var resp raft.RequestVoteResponse
		if err := candidate.RequestVote(voter, "", &raft.RequestVoteRequest{Term: term + 1, LeadershipTransfer: true}, &resp); err != nil || resp.Granted {
			t.Fatalf("a candidate with an empty log: %+v, %v", resp, err)
		}
		err := candidate.RequestVote(voter, "", &raft.RequestVoteRequest{Term: term + 2, LastLogTerm: term, LastLogIndex: 100}, &resp)
		if err == nil && resp.Granted && leased(leader) {
			t.Error("an ordinary vote was granted while the old leader has a lease")
		}
	})
}

func TestLeadershipTransferDoesNotDelayTheLease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader, followers := stableCluster(t, newFirewall())
		target := followers[0]
		must(t, leader.raft.LeadershipTransferToServer(raft.ServerID(target.id), raft.ServerAddress(target.id)).Error())
		await(t, "the new leader's lease", 20*time.Millisecond, func() bool { return leased(target) })
	})
}
