package membership

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/membership/memnet"
)

func TestClaims(t *testing.T) {
	lost := Missing{ID: id("alpha", 'a'), Addr: "10.0.0.1:7946"}
	for name, test := range map[string]struct {
		host, name string
		digit      byte
		change     func(*Config)
		claimed    bool
	}{
		"a separate cluster at the old address": {"10.0.0.1", "alpha", 'e', nil, true},
		"a node without a cluster":              {"10.0.0.1", "alpha", 'e', func(c *Config) { c.ClusterID = nil }, true},
		"a new address, with seeds":             {"10.0.0.9", "alpha", 'e', func(c *Config) { c.Seeds = []string{"10.0.0.2:7946"} }, true},
		"another name":                          {"10.0.0.1", "delta", 'e', nil, false},
		"the member after a forced recovery":    {"10.0.0.1", "alpha", 'a', nil, false},
		"another secret":                        {"10.0.0.1", "alpha", 'e', func(c *Config) { c.Key = otherKey }, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, net *memnet.Network) {
				peer := start(t, net, "10.0.0.2", "beta", 'b', func(c *Config) {
					c.Seeds, c.ClusterID, c.Missing = nil, func() string { return clusterX }, func() []Missing { return []Missing{lost} }
				})
				time.Sleep(2 * time.Minute)
				n := start(t, net, test.host, test.name, test.digit, func(c *Config) {
					c.Seeds, c.ClusterID = nil, func() string { return clusterY }
					if test.change != nil {
						test.change(c)
					}
				})
				select {
				case claim := <-n.Claims():
					if !test.claimed || claim.ClusterID != clusterX || claim.Addr != "10.0.0.2:7946" || !slices.Equal(claim.Missing, []string{lost.ID}) {
						t.Errorf("unexpected claim %+v", claim)
					}
				case <-time.After(2 * ClaimInterval):
					if test.claimed {
						t.Errorf("no claim; the peer logged:\n%s", peer.log)
					}
				}
				if alive := peer.alive(); len(alive) != 1 {
					t.Errorf("the peer has admitted the node: %v", alive)
				}
			})
		})
	}
}

func TestClaimsForOtherNodesAndInvalidClaimsAreDropped(t *testing.T) {
	for name, change := range map[string]func(*Claim){
		"valid":                   func(*Claim) {},
		"for an earlier identity": func(c *Claim) { c.To = id("alpha", 'd') },
		"name not missing":        func(c *Claim) { c.Missing = []string{id("gamma", 'c')} },
		"from the own cluster":    func(c *Claim) { c.ClusterID = clusterY },
		"no cluster":              func(c *Claim) { c.ClusterID = "" },
		"a file as the address":   func(c *Claim) { c.Addr = "file:/seeds" },
		"a line feed in the name": func(c *Claim) { c.From = "beta\n" },
	} {
		claims := make(chan Claim, 1)
		d := &delegate{
			table: newTable(Member{ID: id("alpha", 'e'), Name: "alpha", ClusterID: clusterY}), claims: claims,
			log: newThrottledLog(slog.New(slog.DiscardHandler)),
		}
		claim := Claim{To: id("alpha", 'e'), ClusterID: clusterX, From: "beta", Addr: "10.0.0.2:7946", Missing: []string{id("alpha", 'a')}}
		change(&claim)
		message, err := encodeClaim(claim)
		if err != nil {
			t.Fatal(err)
		}
		d.NotifyMsg(message[:len(message)/2])
		d.NotifyMsg(message)
		if got := len(claims) == 1; got != (name == "valid") {
			t.Errorf("%s: accepted is %v", name, got)
		}
	}
}

func TestSecondaryKeyLetsNodesChangeTheKeyOneAtATime(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		a := start(t, net, "10.0.0.1", "alpha", 'a', func(c *Config) { c.Key, c.SecondaryKey = testKey, otherKey })
		b := start(t, net, "10.0.0.2", "beta", 'b', func(c *Config) { c.Key, c.SecondaryKey = otherKey, testKey })
		sees(t, 6*time.Second, []*node{a, b}, id("alpha", 'a'), id("beta", 'b'))
		a.stop()
		c := start(t, net, "10.0.0.3", "gamma", 'c', func(c *Config) { c.Key = otherKey })
		sees(t, 10*time.Second, []*node{b, c}, id("beta", 'b'), id("gamma", 'c'))
		b.stop()
		old := start(t, net, "10.0.0.4", "delta", 'd', func(c *Config) { c.Seeds = []string{"10.0.0.3:7946"} })
		time.Sleep(time.Minute)
		if len(c.alive()) != 1 || len(old.alive()) != 1 || old.log.Count("different cluster secret") == 0 {
			t.Errorf("a node with the old key sees %v, and its seed sees %v:\n%s", old.alive(), c.alive(), old.log)
		}
	})
}
