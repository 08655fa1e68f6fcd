package meta

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// A non-durable exchange survives rolling restarts, but not a moment at which all nodes are down. More precisely, a chain of processes with
// overlapping lifetimes must reach from the exchange's declaration to a running process. topology.DropVolatile has the exceptions.
//
// Definitions get increasing serial numbers, and a process keeps alive the exchanges numbered above its Node.Since. Registration sets
// Node.Since to the latest serial number, so a new process covers only future exchanges. Processes found running at the same time then all
// take the lowest Node.Since among them, which passes the older exchanges on to the new process.

// overlap records that the processes ran at the same time, so that each now keeps the others' non-durable exchanges alive.
func (s *state) overlap(processes []*pb.MetaProcess) {
	since := uint64(math.MaxUint64)
	for _, p := range processes {
		if n, ok := s.nodes[p.GetId()]; ok && n.Epoch == p.GetEpoch() {
			since = min(since, n.Since)
		}
	}
	for _, p := range processes {
		if n, ok := s.nodes[p.GetId()]; ok && n.Epoch == p.GetEpoch() {
			n.Since = since
			s.nodes[n.ID] = n
		}
	}
}

// keepVolatile makes every registered process keep all existing non-durable exchanges alive. A closed cluster drops none of them, and
// calls this when it opens.
func (s *state) keepVolatile() {
	for id, n := range s.nodes {
		n.Since = 0
		s.nodes[id] = n
	}
}

// end treats a long-unreachable process as exited, although it may still come back, and drops the non-durable exchanges that only this
// process kept alive.
func (s *state) end(p *pb.MetaProcess) (topology.Result, error) {
	n, ok := s.nodes[p.GetId()]
	if !ok || n.Epoch != p.GetEpoch() {
		return topology.Result{}, nil
	}
	n.Ended = true
	s.nodes[n.ID] = n
	return s.dropVolatile()
}

// dropVolatile drops the non-durable exchanges that no process keeps alive.
func (s *state) dropVolatile() (topology.Result, error) {
	since, any := uint64(math.MaxUint64), false
	nodes := s.sortedNodes()
	for _, n := range nodes {
		if !n.Ended && !superseded(nodes, n.ID) {
			since, any = min(since, n.Since), true
		}
	}
	if !any || since == 0 || s.pair.Closed {
		return topology.Result{}, nil
	}
	if s.level >= level.Seventh {
		s.keepVolatile() // or declarations would wait forever for the removal of the exchanges that remain
	}
	return s.topology.Apply(topology.DropVolatile{Through: since})
}

// dropEnded drops the transient queues of a node's processes with an epoch below "before". It also drops the non-durable exchanges that no
// process keeps alive.
func (s *state) dropEnded(node string, before uint64) (topology.Result, error) {
	r, err := s.topology.Apply(topology.DropTransient{Home: node, BeforeEpoch: before})
	gone, dropErr := s.dropVolatile()
	return topology.Result{Changes: append(r.Changes, gone.Changes...)}, errors.Join(err, dropErr)
}

// overlapping returns the processes from which a joining process inherits non-durable exchanges. These are normally the running ones.
//
// Below level 7, the state machine also drops the exchanges that replicated queues need. If there are any, the exited processes count
// too. A single node has no other process to inherit from, so it first reports its level, and is refused until the level has risen.
func (m *membership) overlapping(ctx context.Context, r *raft.Raft, joining Node) ([]*pb.MetaProcess, error) {
	if m.local.Level() >= level.Seventh || m.cfg.Self.Level < level.Seventh {
		return m.cfg.alive(), nil
	}
	if err := m.node.calls.do(func() raft.Future { return r.Barrier(enqueueTimeout) }); err != nil {
		return nil, err
	}
	var needed bool
	if m.local.View(func(t *topology.Topology) { needed = t.Level() < level.Seventh && topology.RoutesThroughNonDurable(t) }); !needed {
		return m.cfg.alive(), nil
	}
	old, known := m.local.Node(joining.ID)
	if known && m.bootstrap.standalonePending() { // the other processes are about to be forgotten
		return nil, errors.New("waiting for the forced recovery")
	}
	all := processesOf(m.local.Nodes())
	if !known || old.Epoch >= joining.Epoch {
		return all, nil
	}
	old.Level = max(old.Level, joining.Level)
	err := m.proposer.propose(ctx, registerCommand(nodeToProto(old), all)).err
	if err == nil && len(all) == 1 && m.local.Level() < level.Seventh {
		wait.Signal(m.housekeeping)
		err = errors.New("waiting for cluster level 7")
	}
	return all, err
}

func processesOf(nodes []Node) []*pb.MetaProcess {
	return xslices.Map(nodes, func(n Node) *pb.MetaProcess { return &pb.MetaProcess{Id: n.ID, Epoch: n.Epoch} })
}

func registerCommand(n *pb.MetaNode, alive []*pb.MetaProcess) *pb.MetaCommand {
	return &pb.MetaCommand{Body: &pb.MetaCommand_Register{Register: &pb.MetaRegister{Node: n, Alive: alive}}}
}

// transients deletes the transient queues of dead nodes. It normally waits DropAfter, in case the node is only unreachable. If the process
// is known to have exited, it does not wait, because clients are about to redeclare the queues, and a publish to an old queue blocks until
// that queue is deleted.
func (t *leaderState) transients(ctx context.Context, v view) error {
	var errs error
	for _, n := range v.nodes {
		if v.ended[n.ID] < n.Epoch && !t.dead.atLeast(n.ID, t.cfg.DropAfter) {
			continue
		}
		var left int
		t.local.View(func(defs *topology.Topology) { left = defs.CountAt(n.ID) })
		if left == 0 {
			continue
		}
		t.log.Info("deleting the transient queues of a node that is down", "node", n.ID, "queues", left)
		_, _, err := t.definitions.Propose(ctx, topology.DropTransient{Home: n.ID, BeforeEpoch: n.Epoch + 1})
		errs = errors.Join(errs, err)
	}
	return errs
}

// lifetimes records which processes overlap in time and which processes have exited. These records determine the lifetime of non-durable
// exchanges.
func (t *leaderState) lifetimes(ctx context.Context, v view) error {
	var errs error
	for _, n := range v.nodes {
		if !n.Ended && t.dead.atLeast(n.ID, t.cfg.DropAfter) {
			errs = errors.Join(errs, t.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_End{
				End: &pb.MetaProcess{Id: n.ID, Epoch: n.Epoch}}}).err)
		}
	}
	met, since := &pb.MetaOverlap{}, make(map[uint64]bool)
	for _, p := range t.cfg.alive() {
		i := slices.IndexFunc(v.nodes, func(n Node) bool { return n.ID == p.GetId() && n.Epoch == p.GetEpoch() })
		if i >= 0 { // otherwise, the process has not registered yet
			since[v.nodes[i].Since] = true
			met.Processes = append(met.Processes, p)
		}
	}
	if len(since) > 1 {
		errs = errors.Join(errs, t.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Overlap{Overlap: met}}).err)
	}
	return errs
}

// reinstate clears Node.Ended for a process that was declared dead but has come back, by registering the process again. If the flag stayed
// set, a new queue leader might not wait for the process to resume its consumers.
func (t *leaderState) reinstate(ctx context.Context, v view) error {
	var errs error
	alive := t.cfg.alive()
	for _, n := range v.nodes {
		runs := slices.ContainsFunc(alive, func(p *pb.MetaProcess) bool { return p.GetId() == n.ID && p.GetEpoch() == n.Epoch })
		if n.Ended && v.alive[n.ID] && runs {
			errs = errors.Join(errs, t.proposer.propose(ctx, registerCommand(nodeToProto(n), alive)).err)
		}
	}
	return errs
}
