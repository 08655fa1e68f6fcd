package meta

import (
	"math"

	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// A non-durable exchange exists as long as the cluster runs without interruption. More precisely, a chain of processes with overlapping
// lifetimes must reach from the exchange's declaration to a running process.
//
// Definitions get increasing serial numbers. A process keeps an exchange alive if the exchange's number is greater than the process's
// Node.Since. At registration, Node.Since is set to the latest serial number. Processes that run at the same time then all take the lowest
// Node.Since among them, so a new process also keeps the older processes' exchanges alive.

// overlap records that the processes were alive at the same time.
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

// end marks a process as ended after it has been unreachable for a long time. The process may still come back. Its non-durable exchanges
// survive if an overlapping process keeps them alive.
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
