package meta

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/placement"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// ErrForgotten means that a node was permanently removed from the cluster. To join again, the node needs a new ServerID, so it must start
// with an empty data directory.
var ErrForgotten = errors.New("the node was removed from the cluster")

// ErrAlive means that the node is still running.
var ErrAlive = errors.New("the node is running")

// ErrNeeded means that some queue groups need the node for a majority. The messages in those groups are unavailable unless the node comes
// back.
var ErrNeeded = errors.New("removing the node would leave queue groups without a majority of their replicas")

// nodeRemover takes nodes out of service, temporarily (Maintain) or permanently (Forget, Leave and Retire).
type nodeRemover struct {
	cfg        *Config
	fsm        *fsm
	local      *localState
	node       *raftNode
	admin      *groupAdmin
	membership *membership
	proposer   *proposer
	reads      *readBarrier
	recovery   *groupRecovery
}

// needed returns the groups that need the given server's replica for a live majority.
func needed(groups []GroupInfo, id string, alive map[string]bool) (ids []uint64) {
	for _, g := range groups {
		if !slices.Contains(g.Replicas, id) {
			continue
		}
		living := xslices.Count(g.Replicas, func(other string) bool { return alive[other] && other != id })
		if living <= len(g.Replicas)/2 {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// maxForgotten limits how many removed servers are remembered and barred from rejoining. Older ones can join again as new nodes.
const maxForgotten = 4096

// forget permanently removes a server and its transient definitions. Queue groups continue to list the server until its
// replicas are replaced.
func (s *state) forget(id string) (topology.Result, error) {
	if _, known := s.nodes[id]; !known {
		if slices.Contains(s.forgotten, id) {
			return topology.Result{}, nil
		}
		return topology.Result{}, fmt.Errorf("node %s: %w", id, ErrNotFound)
	}
	delete(s.nodes, id)
	delete(s.sessions, id)
	s.forgotten = append(slices.Clone(s.forgotten), id)
	if over := len(s.forgotten) - maxForgotten; over > 0 {
		s.forgotten = s.forgotten[over:]
	}
	return s.dropEnded(id, math.MaxUint64)
}

// maintain turns maintenance mode on or off for a process.
func (s *state) maintain(c *pb.MetaMaintain) error {
	n, known := s.nodes[c.GetProcess().GetId()]
	if !known || n.Epoch != c.GetProcess().GetEpoch() {
		return fmt.Errorf("node %s with process epoch %d: %w", c.GetProcess().GetId(), c.GetProcess().GetEpoch(), ErrNotFound)
	}
	n.Drained = c.GetDrained()
	s.nodes[n.ID] = n
	return nil
}

// Forget permanently removes a node from the meta group and from all queue groups. The queue groups then replace the node's replicas.
//
// Unless force is set, Forget returns ErrAlive if the node is running, and ErrNeeded if messages could be lost. It returns ErrNotFound if
// the name is unknown. If the node runs, but is also registered with earlier data directories, Forget removes only those. With force,
// that is also so while the node is down. A dry run only makes the checks.
func (nr *nodeRemover) Forget(ctx context.Context, name string, force bool) error {
	alive := nr.cfg.living()
	named := slices.DeleteFunc(nr.local.Nodes(), func(n Node) bool { return n.Name != name })
	if len(named) == 0 {
		return fmt.Errorf("node %s: %w", name, ErrNotFound)
	}
	switch stopped := slices.DeleteFunc(slices.Clone(named), func(n Node) bool { return alive[n.ID] }); {
	case len(stopped) > 0 && len(stopped) < len(named):
		named = stopped
	case force && len(named) > 1: // the node may only be restarting, and its current directory may have the only copy of other queues
		named = slices.DeleteFunc(slices.Clone(named), func(n Node) bool { return !superseded(named, n.ID) })
	}
	return nr.forgetServers(ctx, named, alive, force)
}

// ForgetReplaced is like Forget, but removes only the node's earlier data directories, and returns their number. It never removes the
// node itself or a running server, so it is safe to repeat.
func (nr *nodeRemover) ForgetReplaced(ctx context.Context, name string, force bool) (int, error) {
	if err := nr.reads.Current(ctx); err != nil { // an earlier directory may just have taken the name back
		return 0, err
	}
	nodes, alive := nr.local.Nodes(), nr.cfg.living()
	replaced := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return n.Name != name || alive[n.ID] || !superseded(nodes, n.ID) })
	return len(replaced), nr.forgetServers(ctx, replaced, alive, force)
}

func (nr *nodeRemover) forgetServers(ctx context.Context, servers []Node, alive map[string]bool, force bool) error {
	for _, n := range servers {
		if n.ID == nr.cfg.Self.ID || (alive[n.ID] && !force) {
			return fmt.Errorf("%s: %w", n.Name, ErrAlive)
		}
		if !force {
			if groups := needed(nr.requiredGroups(alive), n.ID, alive); len(groups) > 0 {
				return fmt.Errorf("%s: %w: groups %v", n.Name, ErrNeeded, groups)
			} else if groups := nr.unproven(ctx, n.ID); len(groups) > 0 {
				return fmt.Errorf("%s: %w: groups %v have no leader, and too few of their other replicas are intact", n.Name, ErrNeeded, groups)
			} else if groups := nr.recovery.neededForSegments(ctx, nr.requiredGroups(alive), n.ID, alive); len(groups) > 0 {
				return fmt.Errorf("%s: %w: groups %v lack stream segment files that only this node may have", n.Name, ErrNeeded, groups)
			}
		}
		if err := nr.forget(ctx, n.ID); err != nil {
			return fmt.Errorf("remove node %s: %w", n.Name, err)
		}
	}
	return nil
}

// unproven returns the groups that can have messages on a stopped server, and cannot prove that they are intact without it.
func (nr *nodeRemover) unproven(ctx context.Context, id string) []uint64 {
	var groups []GroupInfo
	nr.fsm.view(func(s *state) {
		v := view{queues: make(map[uint64]int), retained: s.mqtt.RetainedGroup()}
		for _, g := range hosted(s.sortedGroups(), id) {
			if v.queues[g.ID] = s.topology.CountIn(g.ID); v.stores(g) {
				groups = append(groups, g)
			}
		}
	})
	return groupsWhere(groups, func(g GroupInfo) bool {
		for began := time.Now(); !nr.recovery.isIntact(ctx, g); { // a replica may still be opening
			if time.Since(began) >= leaderlessWait || !wait.Sleep(ctx, pollInterval) {
				return true
			}
		}
		return false
	})
}

func (nr *nodeRemover) forget(ctx context.Context, id string) error {
	if dryrun.Active(ctx) {
		return nil
	}
	nr.warnUnverified(id)
	return nr.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Forget{Forget: id}})
}

// Maintain turns maintenance mode on or off for this process. The mode does not survive a restart. A node in maintenance mode gets no new
// replicas and is not chosen as a leader.
func (nr *nodeRemover) Maintain(ctx context.Context, drained bool) error {
	return nr.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Maintain{Maintain: &pb.MetaMaintain{
		Process: &pb.MetaProcess{Id: nr.cfg.Self.ID, Epoch: nr.cfg.Self.Epoch}, Drained: drained}}})
}

// ErrCannotLeave means that a node cannot leave because the remaining nodes could not continue without it.
var ErrCannotLeave = errors.New("this node cannot leave the cluster")

// ErrLeaveUnconfirmed means that Leave could not confirm the node's removal. Whether or not the node was removed, no group depends on it.
var ErrLeaveUnconfirmed = errors.New("this node may already have been removed from the cluster")

// leaveRetryTime is how long Leave retries before concluding that the node is still needed, so that one slow response does not stop it.
const leaveRetryTime = 5 * time.Second

// removalTimeout limits the last step of Leave, which permanently removes the node from the cluster.
const removalTimeout = 8 * time.Second

// Leave removes this node from its cluster. The node must be in maintenance mode. Leave first moves the local replicas to other nodes and
// waits until no group depends on this node. If Leave returns nil, the node's data is no longer needed. If it fails, completed moves are
// not undone, and it may be called again. A dry run only makes the checks.
func (nr *nodeRemover) Leave(ctx context.Context) error {
	for well := time.Now(); !slices.Contains(nr.local.Forgotten(), nr.cfg.Self.ID); {
		if err := nr.reads.Current(ctx); err != nil {
			return err
		}
		held, err := nr.moveReplicasAway(ctx)
		if errors.Is(err, ErrCannotLeave) && time.Since(well) < leaveRetryTime {
			wait.Sleep(ctx, pollInterval)
			continue
		}
		if err != nil || dryrun.Active(ctx) {
			return err
		}
		well = time.Now()
		// A leader cannot remove itself, so wait until another node leads the meta group. Maintenance mode transfers the leadership.
		if leader := nr.node.Leader(); held == 0 && leader != "" && leader != nr.cfg.Self.ID {
			// Become a non-voter before being removed from the cluster. A removed node cannot rejoin, so if it crashed while it was still
			// one of two voters, the other voter would never regain a majority.
			if _, err := nr.membership.demoteSelf(ctx); err != nil {
				return fmt.Errorf("%w: %w", ErrUnavailable, err)
			}
			break
		}
		wait.Sleep(ctx, pollInterval)
		if ctx.Err() != nil {
			return fmt.Errorf("%d queue groups still have a replica on this node: %w", held, ctx.Err())
		}
	}
	if err := nr.removeSelf(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("%w: %w", ErrLeaveUnconfirmed, err)
	}
	return nil
}

// moveReplicasAway removes this node from every group's target replicas. It changes nothing if any group still needs this node. held is the
// number of groups that still have a local replica.
func (nr *nodeRemover) moveReplicasAway(ctx context.Context) (held int, err error) {
	self, alive := nr.cfg.Self.ID, nr.responsive(ctx)
	nodes := placeable(nr.local.Nodes(), nr.local.Groups(), alive)
	if n, _ := nr.local.Node(self); !n.Drained {
		return 0, errors.New("the node is not in maintenance mode")
	}
	others := func(ids []string) []string {
		return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { _, known := nr.local.Node(id); return id == self || !known })
	}
	if s := nr.membership.Status(); open(nodes) == 0 {
		return 0, fmt.Errorf("%w: all other nodes are down or in maintenance mode", ErrCannotLeave)
	} else if voters := others(s.Voters); len(voters) > 0 && !mostLive(voters, alive) {
		return 0, fmt.Errorf("%w: too few other nodes are running to form a majority", ErrCannotLeave)
	}
	groups := hosted(nr.requiredGroups(alive), self)
	targets := make([][]string, len(groups))
	for i, g := range groups {
		kept := others(g.Target)
		targets[i] = placement.Choose(nodes, kept, max(g.Size, len(kept)))
		if !mostLive(g.Replicas, alive) || !mostLive(targets[i], alive) {
			return 0, fmt.Errorf("%w: too few nodes with a replica of queue group %d are running", ErrCannotLeave, g.ID)
		}
		placement.Hold(nodes, slices.DeleteFunc(slices.Clone(targets[i]), func(id string) bool { return slices.Contains(kept, id) }))
	}
	for i, g := range groups {
		// Move a replica away only after it has fully arrived here. A new replica can be a voter before g.Replicas lists it, so canceling
		// an unfinished move could leave a voter on this node that Leave does not wait for.
		if !slices.Contains(g.Target, self) || !slices.Contains(g.Replicas, self) || dryrun.Active(ctx) {
			continue
		}
		// Pass g.Preferred unchanged even if it is this node. The meta leader replaces a preferred leader that is not in the target.
		if err := nr.admin.retarget(ctx, g, targets[i], g.Preferred, false); err != nil && !errors.Is(err, errChanged) {
			return 0, err
		}
	}
	return len(groups), nil
}

// responsive returns the nodes that respond right now, including this node. Gossip alone would take seconds to detect a failure.
func (nr *nodeRemover) responsive(ctx context.Context) map[string]bool {
	alive := map[string]bool{nr.cfg.Self.ID: true}
	for _, s := range survey(ctx, nr.cfg) {
		alive[s.GetServerId()] = true
	}
	return alive
}

func mostLive(ids []string, alive map[string]bool) bool {
	return (&view{alive: alive}).hasMajority(GroupInfo{Replicas: ids})
}

// removeSelf removes this node from the cluster. The node is normally a non-voter by now, but a leader running an older version may have
// promoted it. In that case removeSelf demotes the node again.
func (nr *nodeRemover) removeSelf(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	if _, known := nr.local.Node(nr.cfg.Self.ID); known {
		if err := nr.forget(ctx, nr.cfg.Self.ID); err != nil {
			// The removal may have committed unnoticed. To find out, request a demotion, whose reply says if this node was removed.
			if resp, demoteErr := nr.membership.demoteSelf(ctx); demoteErr != nil || !resp.GetForgotten() {
				return fmt.Errorf("remove this node from the cluster: %w", err)
			}
			return nil
		}
	}
	if slices.Contains(nr.membership.Status().Voters, nr.cfg.Self.ID) && !dryrun.Active(ctx) {
		_, err := nr.membership.demoteSelf(ctx)
		return err
	}
	return nil
}
