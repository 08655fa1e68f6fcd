package peer

import (
	"testing"
	"time"
)

// watchDeaths collects what the members report through WatchDead.
func watchDeaths(members ...*member) chan string {
	dead := make(chan string, 64)
	for _, m := range members {
		m.conns.WatchDead(func(id string) { dead <- id + " by " + m.id })
	}
	return dead
}

func TestRefusedConnectionsAloneDoNotMarkPeerDead(t *testing.T) {
	tests := []struct {
		name  string
		rule  rule
		peers int
		lasts time.Duration
	}{
		{"a proxy to one peer restarts", proxyDown, 1, 300 * time.Millisecond},
		{"a proxy to one peer stays down", proxyDown, 1, 20 * time.Second},
		{"the proxies to all peers restart", proxyDown, 2, 300 * time.Millisecond},
		{"a firewall rejects all peers with resets", rejectReset, 2, 20 * time.Second},
		{"a firewall rejects all peers with ICMP", rejectICMP, 2, 20 * time.Second},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := newFirewall()
				m, others := stableCluster(t, f)
				dead := watchDeaths(append(others, m)...)
				f.between(test.rule, m, others[:test.peers]...)
				time.Sleep(test.lasts)
				f.between(allow, m, others...)
				time.Sleep(10 * time.Second)
				if len(dead) > 0 {
					t.Errorf("reported dead: %s", <-dead)
				}
			})
		})
	}
}

func TestNodeWithWorkingOutboundConnectionsIsNotReportedDead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		m, others := stableCluster(t, f)
		dead := watchDeaths(others...)
		for _, other := range others {
			f.set(proxyDown, other, m)
		}
		time.Sleep(10 * time.Second)
		if len(dead) > 0 {
			t.Errorf("reported dead: %s", <-dead)
		}
	})
}

func TestKilledProcessIsReportedDeadWithinASecond(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFirewall()
		m, others := stableCluster(t, f, withTLS(t))
		dead := watchDeaths(others...)
		m.kill(f.network)
		await(t, "both reports", time.Second, func() bool { return len(dead) == 2 })
		time.Sleep(10 * time.Second)
		if len(dead) != 2 {
			t.Errorf("%d reports, want one from each survivor", len(dead))
		}
	})
}
