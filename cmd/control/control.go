// Package control is an HTTP client for a running node. It connects either to the node's HTTP API or to the control socket in the node's
// data directory. The node uses this package to create that socket. The client and the node share the status types defined here.
package control

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/xslices"
)

// Socket is the name of the control socket in a data directory.
const Socket = "warren.sock"

// timeout limits one request.
const timeout = 5 * time.Second

// Status is a node's view of itself and its cluster.
type Status struct {
	Name      string   `json:"name"`
	ID        string   `json:"id"` // the Raft server ID
	Epoch     uint64   `json:"epoch"`
	Version   string   `json:"version"`
	ClusterID string   `json:"cluster_id"`
	Level     uint64   `json:"level"` // the cluster's active level
	Known     uint64   `json:"known"` // highest cluster level supported by the node
	Ready     bool     `json:"ready"` // whether the node serves clients
	AMQP      string   `json:"amqp"`
	Meta      Meta     `json:"meta"`
	Nodes     []Member `json:"nodes"`
	Groups    []Group  `json:"groups"`
	Queues    []Queue  `json:"queues,omitempty"` // set only for /status?queues=true on the local socket
}

// Meta is the status of the meta group.
type Meta struct {
	Leader    string   `json:"leader"`
	Term      uint64   `json:"term"`
	Applied   uint64   `json:"applied"`
	Voters    []string `json:"voters"`
	NonVoters []string `json:"non_voters"`
}

// Member is a node of the cluster.
type Member struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	AMQP    string `json:"amqp"`
	Zone    string `json:"zone"`
	Alive   bool   `json:"alive"`
	Drained bool   `json:"drained"`
	Level   uint64 `json:"level"` // highest cluster level supported by the member
}

// Group is the node's view of a queue group. Term, Last, Applied and Level are 0 if the node has no replica.
type Group struct {
	ID        uint64   `json:"id"`
	Leader    string   `json:"leader"`
	Replicas  []string `json:"replicas"`
	Target    []string `json:"target"` // the desired replica set
	Preferred string   `json:"preferred"`
	Size      int      `json:"size"` // desired number of replicas; a small cluster may have fewer
	Term      uint64   `json:"term"`
	Last      uint64   `json:"last"`    // last log index
	Applied   uint64   `json:"applied"` // last applied index
	Level     uint64   `json:"level"`   // the group's active level
	Damaged   string   `json:"damaged"` // error that closed the local replica, which now awaits a rebuild; empty if the replica is healthy
}

// Queue describes the placement of a queue.
type Queue struct {
	VHost  string `json:"vhost"`
	Name   string `json:"name"`
	ID     uint64 `json:"id"`
	Group  uint64 `json:"group"` // queue group ID; 0 for a transient queue, whose node is in the Home field
	Home   string `json:"home"`
	Leader string `json:"leader"`
}

// Role returns the node's role in the meta group.
func (s *Status) Role() string {
	switch {
	case s.Meta.Leader == s.ID:
		return "meta group leader"
	case slices.Contains(s.Meta.Voters, s.ID):
		return "meta group voter"
	}
	return "meta group non-voter"
}

// Led reports whether every queue group has a leader. It reports false if there are no groups.
func (s *Status) Led() bool {
	return len(s.Groups) > 0 && !slices.ContainsFunc(s.Groups, func(g Group) bool { return g.Leader == "" })
}

// Leads counts the groups that the node leads.
func (s *Status) Leads() int {
	return xslices.Count(s.Groups, func(g Group) bool { return g.Leader == s.ID })
}

// Get fetches the status of the local node whose data directory is dir.
func Get(ctx context.Context, dir string) (*Status, error) { return NewClient(dir).Status(ctx) }

// Status fetches the node's status.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var s Status
	path := "/status"
	if !c.IsLocal() {
		path = Path("warren", "status")
	}
	if err := c.Get(ctx, path, &s); err != nil {
		return nil, err
	}
	return &s, nil
}
