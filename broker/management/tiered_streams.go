package management

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

// tieredStreams names a stream with a local limit in each group that lacks an object store, as far as the virtual hosts have one.
func tieredStreams(defs api.Catalog, cluster *health.Cluster, vhosts []string) map[uint64]string {
	var groups []uint64
	for _, p := range cluster.Problems {
		if p.Kind == health.StoreNotConfigured {
			groups = append(groups, p.Groups...)
		}
	}
	if len(groups) == 0 {
		return nil // usually the queues need not be scanned
	}
	names := make(map[uint64]string)
	defs.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			for _, q := range t.Queues(vhost) {
				if q.Stream() && names[q.Group] == "" && slices.Contains(groups, q.Group) && t.Settings(q).Local.Set() {
					names[q.Group] = fmt.Sprintf("%q in virtual host %q", q.Name, vhost)
				}
			}
		}
	})
	return names
}
