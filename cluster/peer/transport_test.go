package peer

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/internal/wait"
)

func TestKilledLeaderFailsOverImmediately(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		members := cluster(t, network)
		leader := awaitLeader(t, members)
		if err := leader.raft.Apply([]byte("x"), time.Second).Error(); err != nil {
			t.Fatalf("Apply: %v", err)
		}
		time.Sleep(2 * time.Second)
		rest := without(members, leader)
		start := time.Now()
		leader.kill(network)
		await(t, "a new leader", time.Second, func() bool { return leaderOf(rest) != nil })
		if took := time.Since(start); took > 500*time.Millisecond {
			t.Errorf("a new leader after %v, want it without waiting for the heartbeat timeout", took)
		}
		if err := leaderOf(rest).raft.Apply([]byte("y"), time.Second).Error(); err != nil {
			t.Errorf("Apply at the new leader: %v", err)
		}
	})
}

// The leader restarts so quickly that no peer sees a refused dial. The peers detect the restart because a new process responds.
func TestQuicklyRestartedLeaderFailsOverImmediately(t *testing.T) {
	for name, next := range map[string]struct {
		incarnation string
		epoch       uint64
	}{"with its disk": {"1", 2}, "with a new disk": {"2", 1}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				network := memconn.New()
				members := cluster(t, network, func(_ *Identity, _ *ServerConfig, c *ConnsConfig, _ *TransportsConfig) {
					dial := c.Dial
					c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
						wait.Sleep(ctx, 50*time.Millisecond)
						return dial(ctx, addr)
					}
				})
				leader := awaitLeader(t, members)
				time.Sleep(2 * time.Second)
				rest := without(members, leader)
				start := time.Now()
				leader.kill(network)
				startNode(t, network, security.NodeName(leader.id)+"@"+next.incarnation, next.epoch)
				await(t, "a new leader", 4*time.Second, func() bool { return leaderOf(rest) != nil })
				if took := time.Since(start); took > 500*time.Millisecond {
					t.Errorf("a new leader after %v, want it without waiting for the heartbeat timeout", took)
				}
			})
		})
	}
}

func TestVanishedLeaderFailsOverWithinThreeSeconds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		members := cluster(t, network)
		leader := awaitLeader(t, members)
		time.Sleep(2 * time.Second)
		network.Vanish(security.NodeName(leader.id))
		rest := without(members, leader)
		await(t, "a new leader", 4*time.Second, func() bool { return leaderOf(rest) != nil })
		if lease := leader.transport.Lease(); lease.After(time.Now()) {
			t.Errorf("the vanished leader has a lease until %v from now", time.Until(lease))
		}
		network.Return(security.NodeName(leader.id))
		await(t, "the old leader following", 5*time.Second, func() bool {
			_, id := leader.raft.LeaderWithID()
			return leader.raft.State() == raft.Follower && id == raft.ServerID(leaderOf(rest).id)
		})
	})
}

func TestRejoiningNodeCatchesUpImmediately(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		members := cluster(t, network)
		leader := awaitLeader(t, members)
		gone := without(members, leader)[0]
		time.Sleep(2 * time.Second)
		gone.kill(network)
		payload := bytes.Repeat([]byte("m"), 3000)
		for range 200 {
			if err := leader.raft.Apply(payload, time.Second).Error(); err != nil {
				t.Fatalf("Apply: %v", err)
			}
		}
		time.Sleep(testtier.Size(2*time.Minute, 10*time.Minute)) // long enough to build up a large retry backoff
		back := startMember(t, startNode(t, network, gone.id, 2), 1, voters, gone.store)
		took := await(t, "the log of the returned node", 5*time.Second, func() bool { return back.fsm.count() == 200 })
		if took > 2*time.Second {
			t.Errorf("caught up after %v", took)
		}
	})
}

func TestLeaseExpiresBeforeAnotherLeaderIsElected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		members := cluster(t, network)
		awaitLeader(t, members)
		time.Sleep(2 * time.Second) // let the election settle: another candidate may still replace the first leader
		leader := awaitLeader(t, members)
		await(t, "a lease", time.Second, func() bool { return leader.transport.Lease().After(time.Now()) })
		for range 100 { // a healthy leader never loses its lease
			time.Sleep(17 * time.Millisecond)
			if !leader.transport.Lease().After(time.Now()) {
				t.Fatalf("no lease in a healthy group")
			}
		}
		for _, m := range without(members, leader) {
			if m.transport.Lease().After(time.Now()) {
				t.Errorf("follower %s has a lease", m.id)
			}
		}
		name := security.NodeName(leader.id)
		cut := time.Now()
		network.Partition([]string{name}, []string{"a", "b", "c"})
		await(t, "the end of the lease", 600*time.Millisecond, func() bool { return !leader.transport.Lease().After(time.Now()) })
		if took := time.Since(cut); took > 510*time.Millisecond {
			t.Errorf("an isolated leader has a lease for %v", took)
		}
		if leaderOf(without(members, leader)) != nil {
			t.Errorf("two leaders at once")
		}
	})
}

func TestLeadershipTransferRevokesTheLease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		members := cluster(t, network)
		leader := awaitLeader(t, members)
		target := without(members, leader)[0]
		time.Sleep(2 * time.Second)
		done := leader.raft.LeadershipTransferToServer(raft.ServerID(target.id), raft.ServerAddress(target.id))
		for leader.raft.State() == raft.Leader && target.raft.State() != raft.Leader {
			time.Sleep(time.Millisecond)
		}
		if target.raft.State() == raft.Leader && leader.transport.Lease().After(time.Now()) {
			t.Errorf("the old leader still has a lease when there is a new one")
		}
		if err := done.Error(); err != nil {
			t.Errorf("transfer: %v", err)
		}
		target.transport.Yield(true)
		time.Sleep(3 * time.Second)
		next := awaitLeader(t, members)
		if next != target {
			t.Fatalf("leader is %s, want %s", next.id, target.id)
		}
		leader.transport.Yield(true)
		if err := next.raft.LeadershipTransferToServer(raft.ServerID(leader.id), raft.ServerAddress(leader.id)).Error(); err == nil {
			t.Errorf("a node that yields took the leadership")
		}
	})
}

func TestLeaseReturnsWithTheNextHeartbeatAfterARefusedTransfer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		members := cluster(t, memconn.New())
		leader := awaitLeader(t, members)
		target := without(members, leader)[0]
		time.Sleep(2 * time.Second)
		target.transport.Yield(true)
		if err := leader.raft.LeadershipTransferToServer(raft.ServerID(target.id), raft.ServerAddress(target.id)).Error(); err == nil {
			t.Fatal("a node that yields took the leadership")
		}
		time.Sleep(leader.transport.all.cfg.Lease)
		if !leader.transport.Lease().After(time.Now()) {
			t.Error("the leader has no lease, although no election was started")
		}
	})
}

func TestHeartbeatsAreBatchedAcrossGroups(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		var nodes []*node
		for _, v := range voters {
			nodes = append(nodes, startNode(t, network, v, 1))
		}
		const groups = 40
		byGroup := make([][]*member, groups)
		for g := range groups {
			for _, n := range nodes {
				byGroup[g] = append(byGroup[g], startMember(t, n, uint64(g+1), voters, raft.NewInmemStore()))
			}
		}
		for g := range groups {
			awaitLeader(t, byGroup[g])
		}
		time.Sleep(2 * time.Second)
		sent := func() (total uint64) {
			for _, n := range nodes {
				for _, v := range voters {
					if v != n.id {
						c, _ := n.conns.conn(v)
						c.link.mu.Lock()
						total += c.link.number
						c.link.mu.Unlock()
					}
				}
			}
			return total
		}
		before := sent()
		time.Sleep(10 * time.Second)
		perSecond := float64(sent()-before) / 10 / 6
		if perSecond > 51 {
			t.Errorf("%.0f messages of heartbeats a second on a link, want one in 20 ms at most", perSecond)
		}
		for g := range groups {
			if n := byGroup[g][0].raft.CurrentTerm(); n > 3 {
				t.Errorf("group %d is in term %d: heartbeats were lost", g+1, n)
			}
		}
	})
}

func TestLargeEntriesArriveInChunks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		members := cluster(t, network)
		leader := awaitLeader(t, members)
		large := make([]byte, 16<<20)
		for i := range large {
			large[i] = byte(i * 7 >> 3)
		}
		var futures []raft.ApplyFuture
		for i := range 4 {
			futures = append(futures, leader.raft.Apply(large[i*100:], 0), leader.raft.Apply([]byte{byte(i)}, 0))
		}
		for _, f := range futures {
			if err := f.Error(); err != nil {
				t.Fatalf("Apply: %v", err)
			}
		}
		await(t, "all followers", 5*time.Second, func() bool {
			for _, m := range members {
				if m.fsm.count() != len(futures) {
					return false
				}
			}
			return true
		})
		for _, m := range members {
			for i := range 4 {
				if !bytes.Equal(m.fsm.applied[2*i], large[i*100:]) || !bytes.Equal(m.fsm.applied[2*i+1], []byte{byte(i)}) {
					t.Errorf("%s: entry %d differs", m.id, i)
				}
			}
		}
	})
}

// Raft makes only one request for all proposals that arrive while an earlier request is in flight. The transport must send the entries that
// do not fit in it, or they would wait for the next proposal.
func TestLastEntriesOfABurstCommitWithoutDelay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		members := cluster(t, network)
		leader := awaitLeader(t, members)
		time.Sleep(2 * time.Second)
		for _, m := range without(members, leader) {
			network.Latency(security.NodeName(leader.id), security.NodeName(m.id), 5*time.Millisecond)
		}
		start := time.Now()
		var futures []raft.ApplyFuture
		for i := range 1000 {
			futures = append(futures, leader.raft.Apply([]byte{byte(i)}, 0))
		}
		for i, f := range futures {
			if err := f.Error(); err != nil {
				t.Fatalf("Apply %d: %v", i, err)
			}
		}
		if took := time.Since(start); took > 500*time.Millisecond {
			t.Errorf("committed after %v, want it before the CommitTimeout, which is 1 s", took)
		}
	})
}
