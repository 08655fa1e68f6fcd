package peer

import (
	"bytes"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/security"
)

const (
	logRelayed = "relaying through another node"
	logDirect  = "direct connection to peer restored"
)

func withTLS(t testing.TB) nodeOption {
	return func(id *Identity, s *ServerConfig, c *ConnsConfig, tc *TransportsConfig) {
		withSecret(t, id.ServerID, "the cluster's long secret")(id, s, c, tc)
	}
}

func host(m *member) string { return security.NodeName(m.id) }

// linkFaults break the network between two nodes.
var linkFaults = map[string]func(f *firewall, a, b *member){
	"drop":               func(f *firewall, a, b *member) { f.network.Partition([]string{host(a)}, []string{host(b)}) },
	"drop one way":       func(f *firewall, a, b *member) { f.network.Cut(host(a), host(b)) },
	"reject with ICMP":   func(f *firewall, a, b *member) { f.between(rejectICMP, a, b) },
	"reject with reset":  func(f *firewall, a, b *member) { f.between(rejectReset, a, b) },
	"reject one way":     func(f *firewall, a, b *member) { f.set(rejectReset, a, b) },
	"proxy down":         func(f *firewall, a, b *member) { f.between(proxyDown, a, b) },
	"proxy drops a flow": func(f *firewall, a, b *member) { f.between(blackHole, a, b) },
}

func TestNodesThatCannotReachEachOtherUseARelay(t *testing.T) {
	for name, fault := range linkFaults {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := newFirewall()
				leader, followers := stableCluster(t, f, withTLS(t))
				cutOff, term := followers[0], leader.raft.CurrentTerm()
				dead := watchDeaths(append(followers, leader)...)
				fault(f, leader, cutOff)
				time.Sleep(3 * time.Second)
				for _, pair := range [][2]*member{{leader, cutOff}, {cutOff, leader}} {
					if err := call(t, pair[0].node, pair[1].id); err != nil {
						t.Fatalf("%s calls %s after 3 s: %v", pair[0].id, pair[1].id, err)
					}
				}
				entry := bytes.Repeat([]byte("relayed "), 32<<10)
				must(t, leader.raft.Apply(entry, time.Second).Error())
				await(t, "the entry at the cut-off follower", 3*time.Second, func() bool { return cutOff.fsm.count() == 1 })
				if !bytes.Equal(cutOff.fsm.applied[0], entry) {
					t.Error("the relayed entry differs")
				}
				time.Sleep(20 * time.Second)
				if leader.raft.State() != raft.Leader || leader.raft.CurrentTerm() != term {
					t.Errorf("the leader changed: term %d, was %d", leader.raft.CurrentTerm(), term)
				}
				if len(dead) > 0 {
					t.Errorf("reported dead: %s", <-dead)
				}
				if leader.log.Count(logRelayed) != 1 || leader.log.Count(logDirect) != 0 || leader.log.Count("handshake failed") != 0 {
					t.Errorf("want one log line about the relay:\n%s", leader.log)
				}
			})
		})
	}
}

func TestDirectPathIsUsedAgainOnceItIsStable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		a, others := stableCluster(t, f)
		b, relay := others[0], others[1]
		for range 5 {
			f.between(proxyDown, a, b)
			time.Sleep(3 * time.Second)
			f.between(allow, a, b)
			time.Sleep(5 * time.Second)
		}
		if a.log.Count(logRelayed) != 1 || a.log.Count(logDirect) != 0 {
			t.Fatalf("the route follows a flapping network:\n%s", a.log)
		}
		restored := func(n int) func() bool { return func() bool { return a.log.Count(logDirect) == n } }
		await(t, "the direct path", 10*time.Second, restored(1))

		time.Sleep(time.Second)
		f.between(proxyDown, a, b)
		time.Sleep(time.Second)
		f.between(allow, a, b)
		if took := await(t, "the direct path, again", time.Minute, restored(2)); took < 15*time.Second {
			t.Errorf("a path that failed again at once is trusted after %v", took)
		}
		time.Sleep(time.Second)
		relay.kill(f.network)
		if err := call(t, a.node, b.id); err != nil {
			t.Errorf("without the relay: %v", err)
		}
	})
}

func TestFailedRelayIsReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		a, others := stableCluster(t, f)
		b, first := others[0], others[1]
		f.between(proxyDown, a, b)
		time.Sleep(time.Second)
		second := startNode(t, f.network, "d@1", 1)
		must(t, call(t, a.node, second.id))
		time.Sleep(time.Second)
		f.network.Vanish(host(first))
		time.Sleep(3 * time.Second)
		if err := call(t, a.node, b.id); err != nil {
			t.Errorf("3 s after the relay vanished: %v", err)
		}
	})
}

// A paused peer is equally slow over every path, so switching to a relay would not help.
func TestSlowPeerIsNotRelayed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		a, others := stableCluster(t, f)
		f.network.Vanish(host(others[0]))
		time.Sleep(2500 * time.Millisecond)
		f.network.Return(host(others[0]))
		time.Sleep(5 * time.Second)
		if a.log.Count(logRelayed)+a.log.Count("connection to peer closed") != 0 {
			t.Errorf("the link was disturbed:\n%s", a.log)
		}
	})
}

// The relay only copies bytes, so the caller verifies the target's certificate.
func TestRelayedConnectionIsAuthenticatedEndToEnd(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		a := startNode(t, f.network, "a@1", 1, withTLS(t), f.option)
		startNode(t, f.network, "b@1", 1, withTLS(t))
		startNode(t, f.network, "c@1", 1, withSecret(t, "c@1", "quite another long secret"))
		f.rules[[2]string{"a", "c"}] = proxyDown
		must(t, call(t, a, "b@1"))
		for range 5 {
			if err := call(t, a, "c@1"); err == nil {
				t.Fatal("a node with another secret is reached through the relay")
			}
			time.Sleep(time.Second)
		}
	})
}
