package cluster

import (
	"fmt"
	"maps"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
)

// This node is b, and leads groups 3 and 4.
func TestNewQueuesShareFewGroups(t *testing.T) {
	type counts = map[uint64]int
	for _, c := range []struct {
		name         string
		level        uint64
		limit, count int
		args         map[string]any
		want         counts
	}{
		{"one group has room", level.Sixth, 10, 6, nil, counts{3: 6}},
		{"the first group is full", level.Sixth, 4, 6, nil, counts{3: 4, 4: 2}},
		{"all local groups are full", level.Sixth, 2, 8, nil, counts{3: 4, 4: 4}},
		{"balanced uses one group per node", level.Sixth, 10, 7, map[string]any{"x-queue-leader-locator": "balanced"}, counts{1: 2, 3: 3, 5: 2}},
		{"packing is off", level.Sixth, 0, 6, nil, counts{3: 3, 4: 3}},
		{"queues cannot move yet", level.Fifth, 10, 6, nil, counts{3: 3, 4: 3}},
		{"streams", level.Sixth, 10, 6, map[string]any{"x-queue-type": "stream"}, counts{3: 3, 4: 3}},
		{"deduplication", level.Sixth, 10, 6, map[string]any{"x-message-deduplication": true}, counts{3: 3, 4: 3}},
	} {
		top := topology.New()
		top.SetLevel(c.level)
		if _, err := top.Apply(topology.DeclareVHost{VHost: topology.VHost{Name: "v"}}); err != nil {
			t.Fatal(err)
		}
		var groups []meta.GroupInfo
		for i, leader := range []string{"a", "a", "b", "b", "c", "c"} {
			groups = append(groups, meta.GroupInfo{ID: uint64(i + 1), Size: 3, Preferred: leader})
		}
		engines := &Engines{LeaderOf: func(id uint64) (string, bool) { return groups[id-1].Preferred, true }}
		engines.add(3, 1, nil, nil)
		engines.add(4, 1, nil, nil)
		d := NewDefinitions(DefinitionsConfig{
			Meta: grouped{definedHere{top}, groups}, Edge: edge.New(edge.Config{}), Engines: engines, GroupSize: 3, QueuesPerGroup: c.limit,
		})
		for i := range c.count {
			q := topology.Queue{VHost: "v", Name: fmt.Sprint("q", i), Durable: true, Arguments: c.args}
			if err := d.place(t.Context(), &q); err != nil {
				t.Fatal(err)
			}
			d.queues[q.Group]++
		}
		if !maps.Equal(d.queues, c.want) {
			t.Errorf("%s: queues per group: %v, want %v", c.name, d.queues, c.want)
		}
	}
}
