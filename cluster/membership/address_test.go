package membership

import (
	"cmp"
	"context"
	"io"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/membership/memnet"
	"github.com/warrenmq/warren/internal/wait"
)

func TestRunningNodesFollowTheirAddresses(t *testing.T) {
	for name, moves := range map[string]map[string]string{
		"one node":  {"10.0.0.2": "10.0.1.2"},
		"all nodes": {"10.0.0.1": "10.0.1.1", "10.0.0.2": "10.0.1.2", "10.0.0.3": "10.0.1.3"},
		"swapped":   {"10.0.0.1": "10.0.0.2", "10.0.0.2": "10.0.0.1"},
		"rotated":   {"10.0.0.1": "10.0.0.2", "10.0.0.2": "10.0.0.3", "10.0.0.3": "10.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, net *memnet.Network) {
				var seed atomic.Value
				seed.Store("10.0.0.1")
				hosts := []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}
				var nodes []*node
				for i, name := range []string{"alpha", "beta", "gamma"} {
					nodes = append(nodes, start(t, net, hosts[i], name, 'a', func(c *Config) {
						c.Seeds, c.Superseded = []string{"alpha"}, func(reason string) { t.Error(reason) }
						c.Resolve = func(context.Context, string) ([]netip.Addr, error) {
							return []netip.Addr{netip.MustParseAddr(seed.Load().(string))}, nil
						}
					}))
					if err := nodes[i].SetStreamAddrs(":5552", ""); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(time.Minute + 100*time.Millisecond)
				if err := net.Move(moves); err != nil {
					t.Fatal(err)
				}
				seed.Store(cmp.Or(moves[hosts[0]], hosts[0]))
				followed := func() bool {
					for own, n := range nodes {
						for i, m := range n.Members() {
							host := cmp.Or(moves[hosts[i]], hosts[i])
							if !m.Alive || m.GossipAddr != host+":7946" || m.PeerAddr != host+":7947" || (i != own && m.StreamAddr != host+":5552") {
								return false
							}
						}
					}
					return true
				}
				within(t, 5*time.Second, "all nodes know the new addresses", followed)
				time.Sleep(searchTime)
				settled := nodes[2].heard()
				time.Sleep(2 * time.Minute)
				if events := nodes[2].heard(); !followed() || !slices.Equal(events, settled) || strings.Contains(strings.Join(events, " "), "left") {
					t.Errorf("gamma's events: %q", events)
				}
				if log := nodes[2].log.String(); strings.Contains(log, "WARN") {
					t.Errorf("gamma's log has a warning:\n%s", log)
				}
				nodes[1].kill()
				sees(t, 10*time.Second, nodes[2:], id("alpha", 'a'), id("gamma", 'a'))
			})
		})
	}
}

// earlierRelease announces no current address.
type earlierRelease struct{ *delegate }

func (earlierRelease) NodeMeta(int) []byte { return []byte{metaVersion} }

func TestMovedNodeStaysAliveForAnEarlierRelease(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		cfg := validConfig()
		cfg.Key = testKey
		g, err := cfg.gossip()
		if err != nil {
			t.Fatal(err)
		}
		if g.Transport, err = net.Listen("10.0.0.1:7946"); err != nil { // it redirects nothing
			t.Fatal(err)
		}
		d := earlierRelease{&delegate{table: newTable(cfg.self())}}
		g.Delegate, g.Events, g.LogOutput = d, d, io.Discard
		old, err := memberlist.Create(g)
		if err != nil {
			t.Fatal(err)
		}
		defer old.Shutdown()
		start(t, net, "10.0.0.2", "beta", 'b', nil)
		time.Sleep(time.Minute)
		if err := net.Move(map[string]string{"10.0.0.2": "10.0.1.2"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for range 600 {
			if m, _ := d.table.member(id("beta", 'b')); !m.Alive || m.PeerAddr != "10.0.1.2:7947" {
				t.Fatalf("the earlier release sees %+v", m)
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
}

// slowDNS resolves each name to 10.0.0.1, after the duration that the name spells.
func slowDNS(ctx context.Context, name string) ([]netip.Addr, error) {
	delay, err := time.ParseDuration(name)
	wait.Sleep(ctx, delay)
	return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, cmp.Or(err, ctx.Err())
}

func TestDiscoveryOutlastsSlowLookups(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		start(t, net, "10.0.0.1", "alpha", 'a', func(c *Config) { c.Seeds = nil })
		began := time.Now()
		b := start(t, net, "10.0.0.2", "beta", 'b', func(c *Config) { c.Seeds, c.Resolve = []string{"1h", "11s"}, slowDNS })
		<-b.Searched()
		if took := time.Since(began); took > 12*time.Second || len(b.alive()) != 2 {
			t.Errorf("the search ended after %v with the members %q", took, b.alive())
		}
	})
}

func TestSlowSeedDoesNotDelayRetriesOfOthers(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		b := start(t, net, "10.0.0.2", "beta", 'b', func(c *Config) { c.Seeds, c.Resolve = []string{"1h", "0s"}, slowDNS })
		time.Sleep(time.Second)
		start(t, net, "10.0.0.1", "alpha", 'a', func(c *Config) { c.Seeds = nil })
		sees(t, rejoinInterval, []*node{b}, id("alpha", 'a'), id("beta", 'b'))
	})
}
