package peer

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Fast failover must recognize a connection refusal from a real kernel. The test uses a very long heartbeat timeout, so only fast failover
// can cause the election, even on a busy machine.
func TestKilledLeaderFailsOverImmediatelyOverSockets(t *testing.T) {
	const patience = time.Minute
	var members []*member
	secret := func(id string) nodeOption { return withSecret(t, id, "the cluster's long secret") }
	slowCalls := func(string) nodeOption {
		return func(_ *Identity, _ *ServerConfig, _ *ConnsConfig, c *TransportsConfig) { c.CallTimeout = patience }
	}
	for _, n := range loopbackNodes(t, secret, slowCalls) {
		members = append(members, startMember(t, n, 1, voters, raft.NewInmemStore(), func(c *raft.Config) {
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = patience, patience, patience
		}))
	}
	for _, m := range members {
		for _, other := range without(members, m) {
			if _, err := m.conns.Conn(other.id); err != nil {
				t.Fatal(err)
			}
			await(t, "a link", 5*patience, func() bool { return m.conns.Up(other.id) })
		}
	}
	leader := members[0]
	if _, err := leader.transport.callRaft(t.Context(), raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: header(leader.id)}}); err != nil {
		t.Fatal(err)
	}
	await(t, "a leader that all know", 5*patience, func() bool {
		for _, m := range members {
			if _, id := m.raft.LeaderWithID(); string(id) != leader.id {
				return false
			}
		}
		return true
	})
	leader.stop() // simulate a process exit by closing the leader's sockets
	leader.leave()
	rest := members[1:]
	took := await(t, "a new leader", 5*patience, func() bool { return leaderOf(rest) != nil })
	stood := 0
	for _, m := range rest {
		stood += m.log.Count("leader process appears to have exited; starting an election")
	}
	if stood == 0 {
		t.Errorf("a new leader after %v: the heartbeat timeout was waited for", took)
	} else {
		t.Logf("a new leader after %v", took)
	}
}
