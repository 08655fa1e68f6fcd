package balancing

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/moveplan"
)

func (c *twoNodes) GroupsInUse() []meta.GroupInfo {
	return slices.DeleteFunc(c.Groups(), func(g meta.GroupInfo) bool { return c.defs.CountIn(g.ID) == 0 })
}

// Node b is the preferred leader of groups 2 and 3.
func TestAnEmptyGroupStopsNoAutomaticMove(t *testing.T) {
	for name, loads := range map[string]map[uint64]Load{
		"without a leader":    {1: {Leader: "a"}, 2: {Leader: "b"}},
		"with another leader": {1: {Leader: "a"}, 2: {Leader: "b"}, 3: {Leader: "a"}},
	} {
		withTwoNodes(t, 2, func(t *testing.T, c *twoNodes, _ moveplan.Spread) {
			c.groups = append(c.groups, c.groups[1])
			c.groups[2].ID = 3
			b := Balancer{Config: c.Config, history: slices.Repeat([]map[uint64]Load{loads}, samples)}
			if groups := b.groups(); len(groups) != 2 || groups[1].Closed {
				t.Errorf("an empty group %s: the groups are %+v", name, groups)
			}
			c.must(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "other", Durable: true, Group: 3}})
			if groups := b.groups(); len(groups) > 0 && !groups[1].Closed {
				t.Errorf("a group in use %s: the groups are %+v", name, groups)
			}
		})
	}
}
