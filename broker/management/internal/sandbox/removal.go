package sandbox

import (
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

// ReplyLosses ends the dry run of a node's removal with health.RemovalLosses. The function home names the node of a queue without replicas.
func ReplyLosses(w http.ResponseWriter, defs api.Catalog, home func(*topology.Queue) string, groups []health.Group, node string, replaced bool) error {
	var queues []health.PlacedQueue
	defs.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			for _, q := range t.Queues(vhost) {
				queues = append(queues, health.PlacedQueue{Name: q.Name, VHost: q.VHost, Node: q.Home, Group: q.Group})
			}
		}
	})
	for i, q := range queues { // outside View, because home may take its lock
		if q.Group == 0 {
			queues[i].Node = home(&topology.Queue{Home: q.Node})
		}
	}
	if losses := health.RemovalLosses(groups, queues, node, replaced); losses != nil {
		return api.Reply(w, map[string][]string{"losses": losses})
	}
	return api.Done(w, false)
}
