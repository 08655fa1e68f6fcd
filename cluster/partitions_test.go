package cluster

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
)

// Node a leads groups 1 and 2, b leads 3 and 4, and c leads 5 and 6. Group 1 has far fewer queues than the others.
func TestSuperStreamPartitionsAreSpreadOverLeadersAndGroups(t *testing.T) {
	for _, c := range []struct {
		name, prefix, locator string
		count                 int
		want                  map[uint64]int
	}{
		{"one partition per leader", "in-voices-", "", 3, map[uint64]int{1: 1, 3: 1, 5: 1}},
		{"one partition per group", "in-voices-eu-", "least-leaders", 6, map[uint64]int{1: 1, 2: 1, 3: 1, 4: 1, 5: 1, 6: 1}},
		{"an explicit client-local keeps the leader", "in-voices-", "client-local", 4, map[uint64]int{1: 2, 2: 2}},
		{"other streams go to the emptiest local group", "orders-", "", 3, map[uint64]int{1: 3}},
	} {
		t.Run(c.name, func(t *testing.T) {
			top := topology.New()
			apply := func(c topology.Command) []topology.Change {
				r, err := top.Apply(c)
				if err != nil {
					t.Fatal(err)
				}
				return r.Changes
			}
			apply(topology.DeclareVHost{VHost: topology.VHost{Name: "v"}})
			apply(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "v", Name: "in-voices", Type: topology.Direct, Durable: true}})
			var groups []meta.GroupInfo
			for i, leader := range []string{"a", "a", "b", "b", "c", "c"} {
				groups = append(groups, meta.GroupInfo{ID: uint64(i + 1), Size: 3, Preferred: leader})
			}
			engines := &Engines{LeaderOf: func(id uint64) (string, bool) { return groups[id-1].Preferred, true }}
			engines.add(1, 1, nil, nil)
			engines.add(2, 1, nil, nil)
			d := NewDefinitions(DefinitionsConfig{
				Meta: grouped{definedHere{top}, groups}, Edge: edge.New(edge.Config{}), Engines: engines, GroupSize: 3, Locator: "client-local",
			})
			for _, g := range groups[1:] {
				d.queues[g.ID] = 100
			}
			got := make(map[uint64]int)
			for i := range c.count {
				q := topology.Queue{VHost: "v", Name: fmt.Sprint(c.prefix, i), Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}}
				if c.locator != "" {
					q.Arguments["x-queue-leader-locator"] = c.locator
				}
				if err := d.place(t.Context(), &q); err != nil {
					t.Fatal(err)
				}
				d.Changed(apply(topology.DeclareQueue{Queue: q}))
				got[q.Group]++
			}
			if !maps.Equal(got, c.want) {
				t.Errorf("partitions per group: %v, want %v", got, c.want)
			}
		})
	}
}

// The Go stream client asks for a balanced leader by default. In an empty RabbitMQ cluster, it gets the node that it is connected to.
func TestBalancedPlacementPrefersThisNodeAmongEquallyFullGroups(t *testing.T) {
	var groups []meta.GroupInfo
	for i, leader := range []string{"a", "b", "c"} {
		groups = append(groups, meta.GroupInfo{ID: uint64(i + 1), Size: 3, Preferred: leader})
	}
	engines := &Engines{LeaderOf: func(id uint64) (string, bool) { return groups[id-1].Preferred, true }}
	engines.add(2, 1, nil, nil)
	d := NewDefinitions(DefinitionsConfig{
		Meta: grouped{definedHere{topology.New()}, groups}, Edge: edge.New(edge.Config{}), Engines: engines, GroupSize: 3,
	})
	var got []uint64
	for range 4 {
		group, err := d.placeReplicated(t.Context(), "balanced", 3, nil)
		if err != nil {
			t.Fatal(err)
		}
		d.queues[group]++
		got = append(got, group)
	}
	if want := []uint64{2, 1, 3, 2}; !slices.Equal(got, want) {
		t.Errorf("groups of four new queues: %v, want %v", got, want)
	}
}
