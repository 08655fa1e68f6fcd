package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/placement"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// remove_node only sets Node.Retiring. Everything else follows from that flag, so a removal survives restarts and leader changes, and
// several removals can run at once:
//
//  1. The meta leader takes the node out of every group's target replicas (groups.go) and demotes it to a non-voter (voters.go).
//  2. When nothing depends on the node, it is forgotten. A running node proposes that itself (FinishRetirement) and then exits. For a node
//     that is down, the meta leader proposes it.

// ErrCannotRetire means that a node cannot be removed in the current state of the cluster.
var ErrCannotRetire = errors.New("the node cannot be removed now")

var errLastNode = errors.New("no other node would remain in the cluster")

func retireCommand(id string, step pb.MetaRetire_Step) *pb.MetaCommand {
	return &pb.MetaCommand{Body: &pb.MetaCommand_Retire{Retire: &pb.MetaRetire{Id: id, Step: step}}}
}

// retire applies one step of a node's removal. It repeats the checks that a concurrent command could have invalidated.
func (s *state) retire(c *pb.MetaRetire) (r topology.Result, err error) {
	if err := level.Require("remove_node", level.Fifth, s.level); err != nil {
		return r, err
	}
	n, known := s.nodes[c.GetId()]
	if !known {
		return r, fmt.Errorf("node %s: %w", c.GetId(), ErrNotFound)
	}
	switch c.GetStep() {
	case pb.MetaRetire_START:
		if !slices.ContainsFunc(s.sortedNodes(), func(other Node) bool { return other.ID != n.ID && !other.Retiring }) {
			return r, fmt.Errorf("%w: %w", ErrCannotRetire, errLastNode)
		}
		n.Retiring, n.DeleteNonDurable = true, n.DeleteNonDurable || c.GetDeleteNonDurable()
	case pb.MetaRetire_CANCEL:
		n.Retiring, n.DeleteNonDurable = false, false
	case pb.MetaRetire_FINISH:
		if !n.Retiring || len(hosted(s.sortedGroups(), n.ID)) > 0 {
			return r, fmt.Errorf("node %s still has replicas, or its removal was canceled", n.ID)
		}
		return s.forget(n.ID)
	default:
		return r, fmt.Errorf("unknown step %d in the removal of node %s", c.GetStep(), n.ID)
	}
	s.nodes[n.ID] = n
	return r, nil
}

// hosted returns the groups that have a current or target replica on a node.
func hosted(groups []GroupInfo, id string) []GroupInfo {
	return slices.DeleteFunc(slices.Clone(groups), func(g GroupInfo) bool { return !g.Hosts(id) })
}

// Retire starts the removal of a running or dead node, unless it has started or finished already. It returns ErrCannotRetire if the removal
// could not finish without losing a majority or a replica, and ErrNotFound if the name is unknown. deleteNonDurable also applies to a
// removal that has started.
func (nr *nodeRemover) Retire(ctx context.Context, name string, deleteNonDurable bool) error {
	if err := nr.reads.Current(ctx); err != nil {
		return err
	}
	r, err := nr.Retirement(ctx, name)
	switch {
	case err != nil || r.ID == "" || (r.Started && (r.DeleteNonDurable || !deleteNonDurable)):
		return err
	case r.Obstacle != nil && !r.Started:
		return fmt.Errorf("%w: %w", ErrCannotRetire, r.Obstacle)
	}
	start := retireCommand(r.ID, pb.MetaRetire_START)
	start.GetRetire().DeleteNonDurable = deleteNonDurable
	return nr.proposer.change(ctx, start)
}

// CancelRetirement keeps a node in the cluster. Replicas that have moved are not moved back, except by automatic balancing.
func (nr *nodeRemover) CancelRetirement(ctx context.Context, name string) error {
	if err := nr.reads.Current(ctx); err != nil {
		return err
	}
	n, known := newest(nr.local.Nodes(), name)
	switch {
	case !known:
		return fmt.Errorf("node %s: %w", name, ErrNotFound)
	case !n.Retiring:
		return nil
	}
	return nr.proposer.change(ctx, retireCommand(n.ID, pb.MetaRetire_CANCEL))
}

// newest finds a node by name. If the node has rejoined with an empty disk, it returns the new server.
func newest(nodes []Node, name string) (found Node, ok bool) {
	for _, n := range nodes {
		if n.Name == name && n.Joined >= found.Joined {
			found, ok = n, true
		}
	}
	return found, ok
}

// FinishRetirement removes this node from the cluster if it is retiring and nothing depends on it anymore. It reports whether the node has
// been removed. After an error, the node may have been removed, and the next call finds out.
func (nr *nodeRemover) FinishRetirement(ctx context.Context) (removed bool, err error) {
	self := nr.cfg.Self.ID
	if slices.Contains(nr.local.Forgotten(), self) {
		return true, nil
	}
	if n, _ := nr.local.Node(self); !n.Retiring || len(hosted(nr.RequiredGroups(), self)) > 0 ||
		slices.Contains(nr.membership.Status().Voters, self) {
		return false, nil
	}
	// The local Raft configuration may be uncommitted. The leader responds only when the demotion is committed.
	resp, err := nr.membership.demoteSelf(ctx)
	if err != nil || resp.GetForgotten() {
		return err == nil, err
	}
	err = nr.finish(ctx, self, nr.cfg.living())
	return err == nil, err
}

// finish takes the last step of a removal. The state machine refuses that step while any listed group has a replica on the node, so finish
// first unlists the groups that are not required. Below level 7, it can only forget the node, which a late cancellation does not prevent.
func (nr *nodeRemover) finish(ctx context.Context, id string, alive map[string]bool) error {
	if err := nr.reads.Current(ctx); err != nil {
		return err
	}
	groups := hosted(nr.local.Groups(), id)
	if n, _ := nr.local.Node(id); n.Retiring && len(hosted(nr.requiredGroups(alive), id)) == 0 {
		if len(groups) > 0 && nr.local.Level() < level.Seventh {
			return nr.forget(ctx, id)
		}
		nr.warnUnverified(id)
		for _, g := range groups {
			if err := nr.admin.RemoveGroup(ctx, g.ID, 0); err != nil {
				return err
			}
		}
	}
	return nr.proposer.propose(ctx, retireCommand(id, pb.MetaRetire_FINISH)).err
}

// finishRetirements forgets the retiring nodes that are down, once nothing depends on them.
func (t *leaderState) finishRetirements(ctx context.Context, v view) error {
	var errs error
	for _, n := range v.nodes {
		if !n.Retiring || v.alive[n.ID] || len(hosted(t.remover.requiredGroups(v.alive), n.ID)) > 0 ||
			slices.Contains(t.membership.Status().Voters, n.ID) {
			continue
		}
		t.log.Info("removing a retired node that is down", "node", n.ID)
		errs = errors.Join(errs, t.remover.finish(ctx, n.ID, v.alive))
	}
	return errs
}

// retiringVoter picks a retiring voter whose demotion leaves a majority of responding voters. It never picks the leader, which transfers
// its leadership when it enters maintenance mode.
func (t *leaderState) retiringVoter(ctx context.Context, v view, voters []string) (string, bool) {
	self := t.cfg.Self.ID
	retiring := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return id == self || !v.node(id).Retiring })
	if len(retiring) == 0 {
		return "", false
	}
	responding := map[string]bool{self: true}
	for _, id := range voters {
		responding[id] = id == self || (v.alive[id] && t.caughtUp(ctx, id))
	}
	for _, id := range retiring {
		if mostLive(slices.DeleteFunc(slices.Clone(voters), func(other string) bool { return other == id }), responding) {
			return id, true
		}
	}
	return "", false
}

// staying returns the given nodes without the retiring and the forgotten ones.
func (v *view) staying(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { n := v.node(id); return n.ID == "" || n.Retiring })
}

// remaining returns the nodes that are not retiring.
func (v *view) remaining() (ids []string) {
	for _, n := range v.nodes {
		if !n.Retiring {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// awaitsReplacement reports whether a retiring node must keep its replica, because the new target is too small while a node that could
// complete it is down or in maintenance mode. A replica on a dead node protects nothing, so it is not kept.
func (v *view) awaitsReplacement(g GroupInfo, retiring string, target []string) bool {
	return v.alive[retiring] && len(target) < min(v.size(g), len(v.remaining()))
}

// obstacle returns the reason why the removal of a node cannot finish now, or nil. The node must be marked as retiring in v.
func (v *view) obstacle(id string, voters []string) error {
	nodes := placeable(v.nodes, v.groups, v.alive)
	switch left := v.staying(voters); {
	case len(v.remaining()) == 0:
		return errLastNode
	case open(nodes) == 0:
		return fmt.Errorf("all remaining nodes are down or in maintenance mode; start or revive %s", names(v.remaining()))
	case slices.Contains(voters, id) && len(left) > 0 && !mostLive(left, v.alive):
		return fmt.Errorf("the meta group would have no majority; first start or remove %s", names(v.down(left)))
	}
	for _, g := range hosted(v.groups, id) {
		target := placement.Choose(nodes, v.staying(g.Target), v.size(g))
		switch {
		case !v.hasMajority(g):
			return v.errNoMajority(g)
		case !mostLive(target, v.alive):
			return fmt.Errorf("queue group %d would have no majority; first start or remove %s", g.ID, names(v.down(target)))
		case v.awaitsReplacement(g, id, target):
			closed := slices.DeleteFunc(v.remaining(), func(other string) bool { return slices.Contains(target, other) })
			return fmt.Errorf("no available node can take the replica of queue group %d; first start, revive or remove %s", g.ID, names(closed))
		}
	}
	return nil
}

func (v *view) errNoMajority(g GroupInfo) error {
	down := slices.DeleteFunc(v.down(g.Replicas), func(id string) bool { return slices.Contains(v.forgotten, id) })
	recovery := remedy.Run(remedy.DataLost, "recover_queues --force")
	if len(down) == 0 {
		return remedy.With(fmt.Errorf("queue group %d lost its majority when other nodes were removed; see recover_queues", g.ID), recovery)
	}
	return remedy.With(fmt.Errorf("queue group %d has no majority, so its messages cannot be copied; start %s. If that is impossible, see recover_queues", g.ID, names(down)), recovery)
}

// down returns those of the given nodes that are not running.
func (v *view) down(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return v.alive[id] })
}

// names formats ServerIDs as a list of node names.
func names(ids []string) string {
	return strings.Join(slices.Sorted(slices.Values(xslices.Map(ids, security.NodeName))), ", ")
}

// Retirement describes how far the removal of a node is, according to the local state.
type Retirement struct {
	ID       string // ServerID; empty once the node has been removed
	Started  bool   // whether the node is retiring or has been removed
	Replicas int    // number of queue groups with a current or target replica on the node
	Voter    bool   // whether the node votes in the meta group
	Obstacle error  // why the removal cannot start or continue; nil if it can

	DeleteNonDurable bool // see Node

	Running    []string // names of the running nodes
	Rebuilding []uint64 // queue groups that have yet to replace a removed replica, or to add a replica on an available node
	Voting     bool     // whether the meta group has yet to remove a forgotten voter, or to promote an available node
}

// Retirement reports on the removal of the named node, whether by Retire or by Forget. If the removal has not started, Obstacle tells
// whether it could. Retirement returns ErrNotFound if the name belongs to neither a member nor a removed node.
//
// A removal is complete when no group lists a removed node or lacks a replica that an available node could hold, and the replicas on
// running nodes have caught up. Groups without a majority are not waited for.
func (nr *nodeRemover) Retirement(ctx context.Context, name string) (Retirement, error) {
	v, status := view{alive: nr.cfg.living()}, nr.membership.Status()
	v.groups = nr.requiredGroups(v.alive)
	nr.fsm.view(func(s *state) {
		v.nodes, v.forgotten, v.level, v.sizes = s.sortedNodes(), s.forgotten, s.level, s.topology.GroupSizes()
		v.closed = s.pair.Closed
	})
	n, member := newest(v.nodes, name)
	if !member && !slices.ContainsFunc(v.forgotten, func(id string) bool { return security.NodeName(id) == name }) {
		return Retirement{}, fmt.Errorf("node %s: %w", name, ErrNotFound)
	}
	r := Retirement{
		ID: n.ID, Started: !member || n.Retiring, Replicas: len(hosted(v.groups, n.ID)), Voter: slices.Contains(status.Voters, n.ID),
		DeleteNonDurable: n.DeleteNonDurable,
	}
	for i, other := range v.nodes {
		v.nodes[i].Retiring = other.Retiring || other.ID == n.ID
		if v.alive[other.ID] {
			r.Running = append(r.Running, other.Name)
		}
	}
	nodes := placeable(v.nodes, v.groups, v.alive)
	for _, g := range v.groups {
		if v.hasMajority(g) && v.incomplete(nodes, g.Replicas, v.size(g)) {
			r.Rebuilding = append(r.Rebuilding, g.ID)
		}
	}
	r.Voting = v.incomplete(nodes, status.Voters, nr.cfg.MaxVoters)
	switch {
	case status.Leader == "":
		r.Obstacle = ErrNoQuorum
	case !member:
	case v.level < level.Fifth:
		r.Obstacle = fmt.Errorf("%w. Until then, stop the node and use forget_cluster_node", level.Require("remove_node", level.Fifth, v.level))
	default:
		r.Obstacle = v.obstacle(n.ID, status.Voters)
	}
	if r.Obstacle == nil && member && !v.alive[n.ID] {
		if groups := nr.recovery.neededForSegments(ctx, v.groups, n.ID, v.alive); len(groups) > 0 {
			r.Obstacle = fmt.Errorf("queue groups %v lack stream segment files that only %s may have; start that node", groups, name)
		}
	}
	return r, nil
}

// incomplete reports whether the voters of a Raft group include a forgotten node, or are fewer than size although another node is available.
func (v *view) incomplete(nodes []placement.Node, voters []string, size int) bool {
	return slices.ContainsFunc(voters, func(id string) bool { return slices.Contains(v.forgotten, id) }) ||
		len(placement.Choose(nodes, voters, size)) > len(voters)
}
