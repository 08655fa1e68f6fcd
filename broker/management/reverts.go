package management

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

// revertedQueues names the queues of each group that a node has found to have gone back in time, within the given virtual hosts.
func revertedQueues(defs api.Catalog, cluster *health.Cluster, vhosts []string) map[uint64][]string {
	names := make(map[uint64][]string)
	for _, n := range cluster.Nodes {
		if n.Report == nil {
			continue
		}
		for _, e := range n.Report.Reverts {
			if e.Group == 0 || names[e.Group] != nil {
				continue
			}
			defs.View(func(t *topology.Topology) {
				for _, q := range t.QueuesIn(e.Group) {
					if slices.Contains(vhosts, q.VHost) {
						names[e.Group] = append(names[e.Group], fmt.Sprintf("%q in virtual host %q", q.Name, q.VHost))
					}
				}
			})
		}
	}
	return names
}
