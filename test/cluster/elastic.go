package cluster

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/warrenmq/warren/test/ports"
)

// lagging is the number of log entries that a replica may be behind its leader and still count as caught up under load.
const lagging = 1000

// Add starts a new node that joins the cluster, and waits until the node is serving clients.
func (w *Warren) Add(ctx context.Context, name string) (*Node, error) {
	gossip, err := ports.Address()
	if err != nil {
		return nil, err
	}
	n, err := w.node(name, gossip, append(slices.Clone(w.gossip), gossip))
	if err != nil {
		return nil, err
	}
	n.Use("--expect", "0")
	w.Nodes = append(w.Nodes, n)
	if err := n.Start(); err != nil {
		return nil, err
	}
	return n, n.AwaitReady(ctx)
}

// Wipe empties the data directory of a stopped node.
func (n *Node) Wipe() error {
	if n.Running() {
		return fmt.Errorf("%s is running", n.Name)
	}
	if err := os.RemoveAll(n.Dir); err != nil {
		return fmt.Errorf("wipe %s: %w", n.Name, err)
	}
	return os.MkdirAll(n.Dir, 0o755)
}

// Remove drops a stopped node from w's node list.
func (w *Warren) Remove(n *Node) {
	w.Nodes = slices.DeleteFunc(slices.Clone(w.Nodes), func(other *Node) bool { return other == n })
	w.after = append(w.after, n.Kill, n.Log.close)
}

// Drain is equivalent to warrenctl drain.
func (n *Node) Drain(ctx context.Context) error {
	return n.call(ctx, http.MethodPut, n.maintenance(), "", nil)
}

// Revive is equivalent to warrenctl revive.
func (n *Node) Revive(ctx context.Context) error {
	return n.call(ctx, http.MethodDelete, n.maintenance(), "", nil)
}

func (n *Node) maintenance() string {
	return "/api/warren/nodes/" + url.PathEscape(n.Name) + "/maintenance"
}

// Forget is equivalent to warrenctl forget_cluster_node on this node.
func (n *Node) Forget(ctx context.Context, name string) error {
	return n.call(ctx, http.MethodDelete, "/api/warren/nodes/"+url.PathEscape(name), "", nil)
}

// AwaitSettled waits for a membership change to complete. Every running node must list exactly the running nodes as cluster members. Every
// group must be led by its preferred leader and have its planned replicas, and all replicas must be caught up.
func (w *Warren) AwaitSettled(ctx context.Context) error {
	return w.await(ctx, (*Node).outline, func(all []Status) string {
		for _, s := range all {
			if why := unsettled(s, all); why != "" {
				return s.Name + " sees " + why
			}
		}
		return ""
	})
}

func unsettled(s Status, all []Status) string {
	here := make(map[string]Status)
	for _, other := range all {
		here[other.ID] = other
	}
	switch {
	case !s.Ready:
		return "itself not ready"
	case len(s.Nodes) != len(all):
		return fmt.Sprintf("%d nodes of %d", len(s.Nodes), len(all))
	case s.Meta.Leader == "":
		return "no leader of the meta group"
	case len(s.Meta.Voters) != min(5, len(all)) || len(s.Meta.Voters)+len(s.Meta.NonVoters) != len(all):
		return fmt.Sprintf("voters %v and %v", s.Meta.Voters, s.Meta.NonVoters)
	}
	for _, n := range s.Nodes {
		if _, runs := here[n.ID]; !runs || !n.Alive {
			return "node " + n.ID
		}
	}
	for _, g := range s.Groups {
		replicas, target := slices.Sorted(slices.Values(g.Replicas)), slices.Sorted(slices.Values(g.Target))
		if !slices.Equal(replicas, target) || len(target) != min(g.Size, len(all)) {
			return fmt.Sprintf("group %d on %s, which shall be on %s", g.ID, strings.Join(replicas, " "), strings.Join(target, " "))
		}
		if slices.Contains(target, s.ID) && g.Leader != g.Preferred {
			return fmt.Sprintf("group %d led by %s, which prefers %s", g.ID, g.Leader, g.Preferred)
		}
		for _, id := range target {
			if behind := behind(here[g.Preferred], here[id], g.ID); behind > lagging {
				return fmt.Sprintf("group %d on %s %d entries behind", g.ID, id, behind)
			}
		}
	}
	return ""
}

// behind returns a follower's lag in the given group, in log entries.
func behind(leader, follower Status, group uint64) int {
	applied := func(s Status) int {
		for _, g := range s.Groups {
			if g.ID == group {
				return int(g.Applied)
			}
		}
		return 0
	}
	return applied(leader) - applied(follower)
}
