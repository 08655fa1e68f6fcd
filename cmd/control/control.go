// Package control is the HTTP client for a running node. It connects to the control socket in the node's data
// directory, or to the node's HTTP API. The package also creates that socket for the node, and defines the
// status types that both sides share.
package control

import (
	"context"
	"slices"
	"time"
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
	Known     uint64   `json:"known"` // the highest level that the node supports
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
	Level   uint64 `json:"level"` // the highest level that the member supports
}

// Group is the node's view of a queue group. Term, Last, Applied and Level are 0 if the node has no replica.
type Group struct {
	ID        uint64   `json:"id"`
	Leader    string   `json:"leader"`
	Replicas  []string `json:"replicas"`
	Target    []string `json:"target"` // the desired replica set
	Preferred string   `json:"preferred"`
	Size      int      `json:"size"` // the desired number of replicas, given enough nodes
	Term      uint64   `json:"term"`
	Last      uint64   `json:"last"`    // last log index
	Applied   uint64   `json:"applied"` // last applied index
	Level     uint64   `json:"level"`   // the group's active level
	Damaged   string   `json:"damaged"` // why the local replica is closed and awaits a rebuild; empty if it is healthy
}

// Queue describes the placement of a queue.
type Queue struct {
	VHost  string `json:"vhost"`
	Name   string `json:"name"`
	ID     uint64 `json:"id"`
	Group  uint64 `json:"group"` // 0 for a transient queue; the Home field then names its node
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

// Led reports whether queue groups exist and each has a leader.
func (s *Status) Led() bool {
	return len(s.Groups) > 0 && !slices.ContainsFunc(s.Groups, func(g Group) bool { return g.Leader == "" })
}

// Leads counts the groups that the node leads.
func (s *Status) Leads() (n int) {
	for _, g := range s.Groups {
		if g.Leader == s.ID {
			n++
		}
	}
	return n
}

// Get fetches the status of the node that runs on the data directory dir.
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
