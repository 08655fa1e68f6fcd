package management

import (
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

// affectedQueues names the queues of each group that has gone back in time, waits for a data directory or tolerates no failure, within the given virtual hosts.
func affectedQueues(defs api.Catalog, cluster *health.Cluster, vhosts []string) map[uint64][]doctor.QueueName {
	names := make(map[uint64][]doctor.QueueName)
	for _, p := range cluster.Problems {
		if p.Kind == health.DirectoryMissing || p.Kind == health.NoFailureTolerance {
			for _, group := range p.Groups {
				names[group] = nil
			}
		}
	}
	for _, n := range cluster.Nodes {
		if n.Report != nil {
			for _, e := range n.Report.Reverts {
				names[e.Group] = nil
			}
		}
	}
	delete(names, 0) // an event that concerns no queue group
	for group := range names {
		defs.View(func(t *topology.Topology) {
			for _, q := range t.QueuesIn(group) {
				if slices.Contains(vhosts, q.VHost) {
					names[group] = append(names[group], doctor.QueueName{VHost: q.VHost, Name: q.Name})
				}
			}
		})
	}
	return names
}
