package peer

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/linkfault"
	"github.com/warrenmq/warren/internal/tcpsock"
)

// sizeLimit stalls a connection for good at its first large write or read, as TCP does when it cannot deliver a segment.
type sizeLimit struct {
	applies       func(from, to string) bool
	write, read   int  // 0 means no limit
	resetsInstead bool // whether the connection is closed instead

	smallSegmentsPass bool
}

type sizeFilter struct{ atomic.Pointer[sizeLimit] }

func (f *sizeFilter) option(id *Identity, _ *ServerConfig, c *ConnsConfig, _ *TransportsConfig) {
	dial, from := c.Dial, security.NodeName(id.ServerID)
	c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		raw, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		to, _, _ := strings.Cut(addr, ":")
		return &sizedConn{Conn: raw, limit: func() sizeLimit {
			if l := f.Load(); l != nil && l.applies(from, to) && !(l.smallSegmentsPass && tcpsock.WantsSmallSegments(ctx)) {
				return *l
			}
			return sizeLimit{}
		}}, nil
	}
}

type sizedConn struct {
	net.Conn
	limit   func() sizeLimit
	stalled atomic.Bool
}

func (c *sizedConn) passes(n, limit int) bool {
	if limit > 0 && n > limit {
		c.stalled.Store(true)
		if c.limit().resetsInstead {
			c.Close()
		}
	}
	return !c.stalled.Load()
}

func (c *sizedConn) Write(p []byte) (int, error) {
	if !c.passes(len(p), c.limit().write) {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c *sizedConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || c.passes(n, c.limit().read) {
			return n, err
		}
	}
}

func onPath(a, b *member) func(from, to string) bool {
	return func(from, to string) bool { return from == host(a) && to == host(b) }
}

func wantCause(t *testing.T, from *node, to string, want linkfault.Cause) {
	t.Helper()
	if got := from.conns.LinkStatus(to).Fault; got.Cause != want || (want != "" && (got.Address == "" || got.Detail == "")) {
		t.Errorf("the fault from %s to %s is %+v, want the cause %q with its evidence", from.id, to, got, want)
	}
}

func TestPathThatCarriesNoLargeRequestsIsRelayed(t *testing.T) {
	for name, test := range map[string]struct {
		limit  sizeLimit
		within time.Duration
		cause  linkfault.Cause
	}{
		"large packets are dropped":   {sizeLimit{write: 8500}, 3 * time.Second, linkfault.LargePackets},
		"probes pass, requests stall": {sizeLimit{write: 100_000}, 9 * time.Second, linkfault.Stalls},
		"probes pass, requests reset": {sizeLimit{write: 100_000, resetsInstead: true}, 3 * time.Second, linkfault.Stalls},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var filter sizeFilter
				leader, followers := stableCluster(t, newFirewall(), withTLS(t), filter.option)
				far, term := followers[0], leader.raft.CurrentTerm()
				test.limit.applies = onPath(leader, far)
				filter.Store(&test.limit)
				for i := range 40 {
					must(t, leader.raft.Apply(bytes.Repeat([]byte("x"), 200_000), time.Second).Error())
					await(t, "the entry at the follower", test.within, func() bool { return far.raft.LastIndex() == leader.raft.LastIndex() })
					if i == 0 {
						test.within = time.Second
					}
					time.Sleep(time.Second)
				}
				wantCause(t, leader.node, far.id, test.cause)
				if leader.raft.CurrentTerm() != term || leader.log.Count(logRelayed) != 1 || leader.log.Count(logDirect) != 0 {
					t.Errorf("want one move to a relay and no election:\n%s", leader.log)
				}
				filter.Store(nil)
				await(t, "the direct path", time.Minute, func() bool { return leader.log.Count(logDirect) == 1 })
				time.Sleep(time.Second)
				wantCause(t, leader.node, far.id, "")
			})
		})
	}
}

func TestDirectPathIsNotRestoredWhileLargeResponsesAreDropped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var filter sizeFilter
		f := newFirewall()
		a, others := stableCluster(t, f, filter.option)
		f.set(proxyDown, a, others[0])
		filter.Store(&sizeLimit{applies: onPath(a, others[0]), read: 8500})
		time.Sleep(time.Second)
		f.set(allow, a, others[0])
		time.Sleep(time.Minute)
		wantCause(t, a.node, others[0].id, linkfault.LargePackets)
		if a.log.Count(logDirect) != 0 {
			t.Errorf("the link returned to the broken path:\n%s", a.log)
		}
	})
}

func TestLinkStaysDownWhileNoPathCarriesLargePackets(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var filter sizeFilter
		leader, followers := stableCluster(t, newFirewall(), filter.option)
		far := followers[0]
		filter.Store(&sizeLimit{applies: func(_, to string) bool { return to == host(far) }, write: 8500})
		must(t, leader.raft.Apply(make([]byte, 12_000), time.Second).Error())
		time.Sleep(40 * time.Second)
		wantCause(t, leader.node, far.id, linkfault.LargePackets)
		if s := leader.conns.LinkStatus(far.id); s.Failing < 30*time.Second {
			t.Errorf("small requests made the link count as working: %+v", s)
		}
		filter.Store(nil)
		await(t, "the entry at the follower", 6*time.Second, func() bool { return far.fsm.count() == 1 })
	})
}

func TestLinksWithSmallPacketsCarryBothLegsOfATunnel(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var filter sizeFilter
		f := newFirewall()
		a, others := stableCluster(t, f, filter.option)
		relay, b := others[0], others[1]
		filter.Store(&sizeLimit{applies: func(_, _ string) bool { return true }, write: 8500, smallSegmentsPass: true})
		for _, leg := range [][2]*member{{a, relay}, {relay, b}} {
			c := leg[0].conns.find(leg[1].id)
			if err := echo(t.Context(), c.grpc, probeBytes); err == nil && c.relayID() == direct {
				t.Fatal("large packets arrive")
			}
			await(t, "another path", 10*time.Second, func() bool { return c.relayID() != direct && c.link.healthy() })
		}
		time.Sleep(10 * time.Second)
		f.set(proxyDown, a, b)
		time.Sleep(3 * time.Second)
		must(t, call(t, a.node, b.id))
	})
}

func TestPeerWhoseRequestsStallOnEveryPathIsUnreachable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var filter sizeFilter
		f := newFirewall()
		leader, followers := stableCluster(t, f, filter.option)
		far := followers[0]
		f.set(proxyDown, followers[1], far)
		filter.Store(&sizeLimit{applies: onPath(leader, far), write: 100_000})
		must(t, leader.raft.Apply(make([]byte, 200_000), time.Second).Error())
		time.Sleep(30 * time.Second)
		wantCause(t, leader.node, far.id, linkfault.Stalls)
		if s := leader.conns.LinkStatus(far.id); s.Healthy || s.Unanswered < 20*time.Second {
			t.Errorf("reconnecting counts as progress: %+v", s)
		}
		filter.Store(nil)
		await(t, "a healthy link", 12*time.Second, func() bool { return leader.conns.LinkStatus(far.id).Healthy })
	})
}

func TestLeaderThatNoFollowerReachesIsDeposed(t *testing.T) {
	for cause, r := range map[linkfault.Cause]rule{linkfault.NoHandshake: blackHole, linkfault.Refused: rejectICMP} {
		t.Run(string(cause), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := newFirewall()
				old, followers := stableCluster(t, f)
				for _, m := range followers {
					f.set(r, m, old)
				}
				await(t, "another leader", 9*time.Second, func() bool {
					old.raft.Apply([]byte("appends count as contact too"), time.Millisecond)
					return leaderOf(followers) != nil
				})
				leader := leaderOf(followers)
				term := leader.raft.CurrentTerm()
				time.Sleep(time.Minute)
				if !leased(leader) || leader.raft.CurrentTerm() != term || old.raft.State() == raft.Leader {
					t.Errorf("leadership moved again: term %d, was %d", leader.raft.CurrentTerm(), term)
				}
				wantCause(t, leader.node, old.id, cause)
				if in, out := leader.conns.LinkStatus(old.id), old.conns.LinkStatus(leader.id); !in.Inbound || in.Healthy || out.Inbound || out.OneWay < time.Minute {
					t.Errorf("the direction is wrong: to the node %+v, from it %+v", in, out)
				}
			})
		})
	}
}

func TestRelayUsesItsLinkIfTheTargetAcceptsNoNewConnections(t *testing.T) {
	for _, refuse := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			f := newFirewall()
			leader, followers := stableCluster(t, f, withTLS(t))
			term := leader.raft.CurrentTerm()
			f.network.Block(memconn.Rule{From: host(followers[1]), To: host(leader), OnlyNew: true, Refuse: refuse})
			f.set(proxyDown, followers[0], leader)
			time.Sleep(2 * time.Second)
			must(t, call(t, followers[0].node, leader.id))
			if leader.raft.CurrentTerm() != term {
				t.Error("there was an election")
			}
		})
	}
}

func TestLeaderThatLostItsMajorityLetsAnotherNodeWin(t *testing.T) {
	for range 10 {
		bubble(t, func(t *testing.T) {
			f := newFirewall()
			old, followers := stableCluster(t, f)
			f.network.Vanish(host(old))
			await(t, "the leader to step down", 3*time.Second, func() bool { return old.raft.State() != raft.Leader })
			f.network.Return(host(old))
			time.Sleep(campaignDelay - 2*time.Second)
			if old.raft.State() == raft.Leader {
				t.Error("the same node leads again")
			}
			awaitLeader(t, append(followers, old))
		})
	}
}

func TestUnreachableLeaderStaysIfNoOtherCanBeElected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		leader, followers := stableCluster(t, f)
		followers[1].kill(f.network)
		f.set(blackHole, followers[0], leader)
		time.Sleep(30 * time.Second)
		must(t, leader.raft.Apply([]byte("its own clients are still served"), time.Second).Error())
	})
}

func TestNodeThatCannotConnectRefusesLeadership(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		leader, followers := stableCluster(t, f)
		mute, term := followers[0], leader.raft.CurrentTerm()
		f.set(blackHole, mute, leader)
		f.set(blackHole, mute, followers[1])
		time.Sleep(5 * time.Second)
		err := leader.raft.LeadershipTransferToServer(raft.ServerID(mute.id), raft.ServerAddress(mute.id)).Error()
		time.Sleep(5 * time.Second)
		if err == nil || mute.raft.CurrentTerm() != term || !leased(leader) {
			t.Errorf("the transfer returned %v, and the term went from %d to %d", err, term, mute.raft.CurrentTerm())
		}
	})
}

func TestFaultNamesAnotherSecretOrCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		a := startNode(t, f.network, "a@1", 1, withTLS(t))
		startNode(t, f.network, "b@1", 1, withSecret(t, "b@1", "quite another long secret"))
		startNode(t, f.network, "c@1", 1, withTLS(t), inCluster("another"))
		startNode(t, f.network, "d@2", 1, withTLS(t))
		for id, cause := range map[string]linkfault.Cause{"b@1": linkfault.Credentials, "c@1": linkfault.Rejected, "d@1": linkfault.OtherNode} {
			_, err := a.conns.Conn(id)
			must(t, err)
			time.Sleep(5 * time.Second)
			wantCause(t, a, id, cause)
		}
	})
}

func TestLeaderThatGetsNoLargePacketsIsDeposedIfOnlyOneFollowerSendsAny(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var filter sizeFilter
		leader, followers := stableCluster(t, newFirewall(), withTLS(t), filter.option)
		filter.Store(&sizeLimit{write: 8500, applies: func(_, to string) bool { return to == host(leader) }})
		began := time.Now()
		go func() {
			if echo(t.Context(), followers[0].conns.find(leader.id).grpc, probeBytes) == nil {
				t.Error("a large request has reached the leader")
			}
		}()
		// Raft's random timers take up to 3 s from here.
		await(t, "the other follower ignores the leader", 5*time.Second, func() bool { return followers[1].conns.unusable(leader.id) })
		await(t, "another leader", 8*time.Second-time.Since(began), func() bool {
			return followers[0].raft.State() == raft.Leader || followers[1].raft.State() == raft.Leader
		})
	})
}
