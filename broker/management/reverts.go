package management

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

// affectedQueues names the queues of each group that has gone back in time or waits for a data directory, within the given virtual hosts.
func affectedQueues(defs api.Catalog, cluster *health.Cluster, vhosts []string) map[uint64][]string {
	names := make(map[uint64][]string)
	for _, p := range cluster.Problems {
		if p.Kind == health.DirectoryMissing {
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
					names[group] = append(names[group], fmt.Sprintf("'%s' in vhost '%s'", q.Name, q.VHost))
				}
			}
		})
	}
	return names
}
