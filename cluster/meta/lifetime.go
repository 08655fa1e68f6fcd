package meta

import (
	"math"

	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// A non-durable exchange exists as long as the cluster runs without interruption, that is, as long as a chain of processes with overlapping
// lifetimes leads from the time of its declaration to a running process.
//
// Each definition has an increasing serial number. A process keeps alive the exchanges whose number is above its Node.Since. Since starts
// as the latest number at registration, and drops to the smallest Since among the processes alive at the same time.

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

// end records that a process has been unreachable for a long time, although it may still come back. Its non-durable exchanges
// are kept alive by the processes whose lifetimes overlapped with its own.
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
