package meta

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/topology"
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
		living := 0
		for _, other := range g.Replicas {
			if alive[other] && other != id {
				living++
			}
		}
		if living <= len(g.Replicas)/2 {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// Forgotten returns the ServerIDs of the most recently forgotten servers.
func (ls *localState) Forgotten() (ids []string) {
	ls.fsm.view(func(s *state) { ids = s.forgotten })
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

// dropEnded drops the transient queues of a node's processes with an epoch below "before". It also drops the non-durable exchanges that no
// process keeps alive.
func (s *state) dropEnded(node string, before uint64) (topology.Result, error) {
	r, err := s.topology.Apply(topology.DropTransient{Home: node, BeforeEpoch: before})
	if err != nil {
		return r, err
	}
	gone, err := s.dropVolatile()
	r.Changes = append(r.Changes, gone.Changes...)
	return r, err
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
// the name is unknown.
func (nr *nodeRemover) Forget(ctx context.Context, name string, force bool) error {
	alive := nr.cfg.living()
	found := false
	for _, n := range nr.local.Nodes() {
		if n.Name != name {
			continue
		}
		found = true
		if n.ID == nr.cfg.Self.ID || (alive[n.ID] && !force) {
			return fmt.Errorf("%s: %w", name, ErrAlive)
		}
		if groups := needed(nr.local.Groups(), n.ID, alive); len(groups) > 0 && !force {
			return fmt.Errorf("%s: %w: groups %v", name, ErrNeeded, groups)
		}
		if !force {
			if groups := nr.recovery.neededForSegments(ctx, nr.local.Groups(), n.ID, alive); len(groups) > 0 {
				return fmt.Errorf("%s: %w: groups %v lack stream segment files that only this node may have", name, ErrNeeded, groups)
			}
		}
		if err := nr.forget(ctx, n.ID); err != nil {
			return fmt.Errorf("remove node %s: %w", name, err)
		}
	}
	if !found {
		return fmt.Errorf("node %s: %w", name, ErrNotFound)
	}
	return nil
}

func (nr *nodeRemover) forget(ctx context.Context, id string) error {
	return nr.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Forget{Forget: id}})
}

// Maintain turns maintenance mode on or off for this process. The mode does not survive a restart. A node in maintenance mode gets no new
// replicas and is not chosen as a leader.
func (nr *nodeRemover) Maintain(ctx context.Context, drained bool) error {
	return nr.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Maintain{Maintain: &pb.MetaMaintain{
		Process: &pb.MetaProcess{Id: nr.cfg.Self.ID, Epoch: nr.cfg.Self.Epoch}, Drained: drained}}})
}

// Node finds a registered node by its ServerID.
func (ls *localState) Node(id string) (n Node, ok bool) {
	ls.fsm.view(func(s *state) { n, ok = s.nodes[id] })
	return n, ok
}

// HandOver transfers the leadership of the meta group to another voter, if this node is the leader.
func (m *membership) HandOver() error {
	r, err := m.node.leads()
	if err != nil {
		return nil // this node is not the leader
	}
	if len(m.Status().Voters) < 2 {
		return nil
	}
	// Request at most one leadership transfer per term. If a follower never answered the first, a second one would hang forever inside
	// hashicorp/raft, which refuses all proposals while a transfer is in progress.
	if term := r.CurrentTerm(); m.transferTerm.Swap(term) == term {
		return nil
	}
	if err := m.node.calls.do(r.LeadershipTransfer); err != nil {
		return fmt.Errorf("transfer meta group leadership: %w", err)
	}
	return nil
}
