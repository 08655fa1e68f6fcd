package meta

import (
	"math"

	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// A non-durable exchange survives rolling restarts, but not a moment at which all nodes are down. More precisely, a chain of processes with
// overlapping lifetimes must reach from the exchange's declaration to a running process.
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
	if !any || since == 0 {
		return topology.Result{}, nil
	}
	return s.topology.Apply(topology.DropVolatile{Through: since})
}
