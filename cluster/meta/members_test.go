package meta

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestVotersAreSpreadOverZones(t *testing.T) {
	for _, tt := range []struct {
		name, zones string // zones lists the zone of each node, in the order of joining
		want        []string
	}{
		{"each zone in turn", "aaabbc", []string{"0", "3", "5", "1", "4"}},
		{"a zone without more nodes", "aaaaab", []string{"0", "5", "1", "2", "3"}},
		{"one zone: in order of joining", "aaaaaa", []string{"0", "1", "2", "3", "4"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var v view
			var voters, others []string
			for i, zone := range tt.zones {
				v.nodes = append(v.nodes, Node{ID: fmt.Sprint(i), Zone: string(zone), Joined: uint64(i + 1)})
				others = append(others, v.nodes[i].ID)
			}
			slices.Reverse(others)
			for range tt.want {
				next := v.nextVoters(voters, others)
				voters, others = append(voters, next[0]), next[1:]
			}
			if !slices.Equal(voters, tt.want) {
				t.Errorf("voters are %v, want %v", voters, tt.want)
			}
		})
	}
}

// Initially all voters are in one zone, and then nodes from other zones join. Voters are replaced one at a time until the voter set is
// stable. The number of voters never drops, and the leader remains a voter.
func TestVotersAreRebalancedToNewZones(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		in := func(zone string) func(*Config) { return func(cfg *Config) { cfg.Self.Zone = zone } }
		c.addAll(in("a"), "a1", "a2", "a3", "a4", "a5")
		c.awaitReady(time.Minute)
		c.awaitVoters(5)
		leader := c.leader()
		zones := func() string {
			voters := leader.running().Status().Voters
			if len(voters) < 5 || len(voters) > 6 || !slices.Contains(voters, leader.id()) {
				t.Errorf("voters are %v", voters)
			}
			var all []string
			for _, id := range voters {
				all = append(all, id[:1])
			}
			slices.Sort(all)
			return strings.Join(all, "")
		}
		c.addAll(in("b"), "b1", "b2", "b3")
		eventually(t, time.Minute, "two votes in the second zone", func() bool { return zones() == "aaabb" })
		c.addAll(in("c"), "c1")
		eventually(t, time.Minute, "and one in the third", func() bool { return zones() == "aabbc" })
		voters := leader.running().Status().Voters
		for range 60 {
			time.Sleep(time.Second)
			if now := leader.running().Status().Voters; !slices.Equal(now, voters) {
				t.Fatalf("voters were %v, and are %v", voters, now)
			}
		}
		if c.leader() != leader {
			t.Error("another node leads")
		}
	})
}
