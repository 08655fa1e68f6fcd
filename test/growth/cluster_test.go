//go:build system

package growth

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// visitCluster builds the site's definitions and its backlog on four nodes, and measures the routes that move replicas and remove nodes.
// Each queue group has two replicas, so it loses its majority when one node stops.
func visitCluster(s *stage, size int) {
	cfg := node.Config{Replicas: 2, GroupsPerNode: 1, RebuildAfter: -1, Logger: slog.New(slog.DiscardHandler)}
	nodes := live.Start(s.T, cfg, "n1", "n2", "n3", "n4")
	s.Node = nodes[0]
	s.define(size)
	s.addBacklog(size)
	// pick returns a node that has a replica of the backlog, or one that has none. It is never the node that serves the requests.
	pick := func(hasReplica bool) live.Node {
		replicas := s.backlogReplicas()
		return nodes[1+slices.IndexFunc(nodes[1:], func(n live.Node) bool { return slices.Contains(replicas, n.Name) == hasReplica })]
	}
	move := func(route, request, node string, hasReplica bool, replicas int) {
		s.measure(route, func() {
			s.do(request, nil)
			s.await(route+" has moved the replicas", func() bool {
				now := s.backlogReplicas()
				return len(now) == replicas && slices.Contains(now, node) == hasReplica
			})
		})
	}
	const pattern, path = "/api/queues/quorum/{vhost}/{queue}/replicas/", "/api/queues/quorum/%2F/backlog/replicas/"
	name := pick(false).Name
	move("POST "+pattern+"add", fmt.Sprintf(`POST %sadd {"node":%q}`, path, name), name, true, 3)
	move("DELETE "+pattern+"delete", fmt.Sprintf(`DELETE %sdelete {"node":%q}`, path, name), name, false, 2)
	name = pick(true).Name
	move("DELETE /api/queues/quorum/replicas/on/{node}/shrink", "DELETE /api/queues/quorum/replicas/on/"+name+"/shrink", name, false, 2)

	visitRemoval(s, pick(true).Name)
	visitNodeLoss(s, pick(true))
}

// backlogReplicas returns the nodes that vote in the backlog's group.
func (s *site) backlogReplicas() (nodes []string) {
	var rows []map[string]any
	s.do("GET /api/queues/quorum/%2F/backlog/status", &rows)
	for _, row := range rows {
		if row["Membership"] == "voter" {
			nodes = append(nodes, fmt.Sprint(row["Node Name"]))
		}
	}
	return nodes
}

func visitRemoval(s *stage, name string) {
	const pattern = " /api/warren/nodes/{node}/removal"
	path := " /api/warren/nodes/" + name + "/removal"
	s.repeat("GET"+pattern, func() { s.do("GET /api/warren/nodes/"+s.Node.Name+"/removal", nil) }) // this node has the non-durable queues
	// No removal is in progress, because it could finish before the request that cancels it.
	s.repeat("DELETE"+pattern, func() { s.do("DELETE"+path, nil) })
	var progress struct {
		State, Obstacle string
		Pending         []int `json:"pending_groups"`
	}
	s.await("the node can be removed", func() bool {
		s.do("GET"+path, &progress)
		return progress.Obstacle == "" && len(progress.Pending) == 0
	})
	s.measure("PUT"+pattern, func() {
		s.do("PUT"+path, nil)
		s.await("the node is removed", func() bool { return s.try("GET"+path, &progress) && progress.State == "removed" })
	})
}

// visitNodeLoss stops a node, recovers the groups that had a replica on it, and forgets it.
func visitNodeLoss(s *stage, lost live.Node) {
	type group struct {
		ID       int
		Leader   string
		Replicas []struct{ Node string }
	}
	var affected []group
	s.do("GET /api/warren/groups", &affected)
	affected = slices.DeleteFunc(affected, func(g group) bool { return !slices.Contains(g.Replicas, struct{ Node string }{lost.Name}) })
	lost.Stop()
	s.await("the groups are reported as lost", func() bool {
		var plans []struct{}
		return s.try("GET /api/warren/recovery", &plans) && len(plans) == len(affected)
	})
	s.measure("POST /api/warren/recovery/{group}", func() {
		for _, g := range affected {
			s.do(fmt.Sprint("POST /api/warren/recovery/", g.ID), nil)
		}
		s.await("all groups have leaders", func() bool {
			var groups []group
			return s.try("GET /api/warren/groups", &groups) && !slices.ContainsFunc(groups, func(g group) bool { return g.Leader == "" })
		})
	})
	s.measure("DELETE /api/warren/nodes/{node}", func() { s.do("DELETE /api/warren/nodes/"+lost.Name+"?force=true", nil) })
}

// try is do for a request that can fail while the cluster changes.
func (s *site) try(request string, result any) (succeeded bool) {
	var body bytes.Buffer
	if s.send(request, &body) != http.StatusOK {
		return false
	}
	s.must(json.Unmarshal(body.Bytes(), result))
	return true
}
