package sandbox

import (
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

// ReplyLosses ends the dry run of a node's removal with health.RemovalLosses. The function home names the node of a queue without replicas.
// Released clients expect 204, so the list is sent only on request.
func ReplyLosses(
	w http.ResponseWriter, r *http.Request, defs api.Catalog, home func(*topology.Queue) string, groups []health.Group, node string, replaced bool,
) error {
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
	losses := health.RemovalLosses(groups, queues, node, replaced)
	if strings.Contains(r.Header.Get("Prefer"), "return=representation") {
		return api.Reply(w, map[string][]string{"losses": append([]string{}, losses...)})
	} else if losses != nil {
		w.Header().Set("Warren-Losses", "the removal may discard messages; to list their queues, send Prefer: return=representation")
	}
	return api.Done(w, false)
}
