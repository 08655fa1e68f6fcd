package node

import (
	"context"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
)

// balancer is management.Balancer. It translates between node names and ServerIDs.
type balancer struct{ n *Node }

// SpreadLeaders lets the meta group assign the leaders.
func (b balancer) SpreadLeaders(ctx context.Context, loads map[uint64]management.GroupLoad) (map[uint64]string, error) {
	byID := make(map[uint64]meta.GroupLoad, len(loads))
	for group, load := range loads {
		byID[group] = meta.GroupLoad{Selected: load.Selected, Leader: b.running(load.Leader).ID}
	}
	leaders, err := b.n.meta.SpreadLeaders(ctx, byID, func(id string) bool { return b.n.alive(id) && !b.n.cannotLead(id) })
	for group, id := range leaders {
		leaders[group] = security.NodeName(id)
	}
	return leaders, err
}

// Transfer moves the leadership of a group if this node has it.
func (b balancer) Transfer(group uint64, to string) {
	if id := b.running(to).ID; id != "" {
		b.n.host.Transfer(group, id)
	}
}

// Ineligible says why a node cannot lead.
func (b balancer) Ineligible(name string) string {
	switch node := b.running(name); {
	case node.ID == "":
		return "down"
	case node.Drained:
		return "drained"
	case b.n.alarms.Short(node.ID)&alarm.Disk != 0:
		return "disk alarm"
	case b.n.cannotLead(node.ID):
		return "disk stall"
	}
	return ""
}

// running finds the running node with a name. It returns the zero Node if there is none.
func (b balancer) running(name string) meta.Node {
	for _, node := range b.n.meta.Nodes() {
		if node.Name == name && b.n.alive(node.ID) {
			return node
		}
	}
	return meta.Node{}
}
