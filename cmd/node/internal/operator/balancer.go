package operator

import (
	"context"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/balancing"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/internal/xslices"
)

// Balancer implements management.Balancer. It translates between node names and ServerIDs.
type Balancer struct {
	Meta *meta.Meta
	Host *group.Host
	View *view.View
	balancing.Packer
	moveplan.Spreader
}

var _ management.QueueBalancer = Balancer{}

// SpreadLeaders asks the meta group to balance leaders across the eligible nodes. It returns the chosen node names by group ID.
func (b Balancer) SpreadLeaders(ctx context.Context, loads map[uint64]management.GroupLoad) (map[uint64]string, error) {
	leaders, err := b.Meta.SpreadLeaders(ctx, b.byServerID(loads), b.eligible)
	return byName(leaders), err
}

// PreviewLeaders returns what SpreadLeaders would choose.
func (b Balancer) PreviewLeaders(loads map[uint64]management.GroupLoad, unpinned bool) map[uint64]string {
	return byName(b.Meta.PreviewLeaders(b.byServerID(loads), b.eligible, unpinned))
}

func (b Balancer) eligible(id string) bool {
	return b.View.Alive(id) && !b.View.CannotLead(id) && !b.View.Slow(id)
}

func (b Balancer) byServerID(loads map[uint64]management.GroupLoad) map[uint64]meta.GroupLoad {
	byID := make(map[uint64]meta.GroupLoad, len(loads))
	for group, load := range loads {
		byID[group] = meta.GroupLoad{Selected: load.Selected, Leader: b.running(load.Leader).ID}
	}
	return byID
}

func byName(leaders map[uint64]string) map[uint64]string {
	for group, id := range leaders {
		leaders[group] = security.NodeName(id)
	}
	return leaders
}

// Transfer transfers a group's leadership to the named node, if this node is the current leader.
func (b Balancer) Transfer(group uint64, to string) {
	if id := b.running(to).ID; id != "" {
		b.Host.Transfer(group, id)
	}
}

// Ineligible returns the reason why the named node cannot lead, or "" if the node is eligible.
func (b Balancer) Ineligible(name string) string {
	switch node := b.running(name); {
	case node.ID == "":
		return "down"
	case node.Drained:
		return "drained"
	case b.View.HasDiskAlarm(node.ID):
		return "disk alarm"
	case b.View.CannotLead(node.ID):
		return "disk stall"
	case b.View.Slow(node.ID):
		return "slow"
	}
	return ""
}

// running finds a running node by name. It returns the zero Node if there is none.
func (b Balancer) running(name string) meta.Node {
	return xslices.Find(b.Meta.Nodes(), func(node meta.Node) bool { return node.Name == name && b.View.Alive(node.ID) })
}
