package streamgroup

import (
	"slices"
	"time"
)

// Due returns the nodes whose next report would advance a handover, so that the caller can ask them to report now. It names a node once
// between two of its reports. The request only saves time: a node that misses or ignores it reports within ReportInterval.
func (c *Coordinator) Due(now time.Time) (nodes []string) {
	for g := range c.touched {
		for _, m := range g.members {
			if n := c.nodes[m.node]; !n.asked && g.awaits(m) && !c.TakingOver(now, m.Group.Queue) {
				n.asked, nodes = true, append(nodes, m.node)
			}
		}
	}
	clear(c.touched)
	slices.Sort(nodes)
	return nodes
}

// awaits reports whether decide would deactivate or activate a member.
func (g *group) awaits(m *member) bool {
	elected := g.elected() == m
	if m.State == Active {
		return g.active != m || (!elected && m.SuperStream != "")
	}
	return elected && !slices.ContainsFunc(g.members, busy)
}
