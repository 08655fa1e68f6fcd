package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/datadir"
)

// discoveryPlan says how a node finds its cluster, based on its settings and its data directory.
type discoveryPlan struct {
	seeds   []string
	expect  int
	seeded  bool           // search for a cluster before forming a single-node one
	joining bool           // a join_cluster command is in progress
	kept    []datadir.Seed // the seeds found in the data directory at startup
	// cluster is the ID that the node gossips until it belongs to a cluster. It keeps other clusters that remember the
	// node's address from adding the node.
	cluster string
}

// planDiscovery sets n.discovery. The data directory must be locked.
func (n *Node) planDiscovery() (err error) {
	c := &n.discovery
	*c = discoveryPlan{seeds: n.cfg.Seeds, expect: n.cfg.Expect, seeded: len(n.cfg.Seeds) > 0}
	f, ok := n.folder.(*Folder)
	if !ok {
		return nil
	}
	if c.kept, err = f.Seeds(); err != nil {
		return fmt.Errorf("data directory %s: %w", n.cfg.DataDir, err)
	}
	c.cluster, c.joining = f.Plan().Cluster, f.Plan().Cluster != ""
	switch {
	case f.Plan().Alone:
		c.expect, c.seeded, c.cluster = 1, false, strings.Repeat(f.Incarnation(), 2) // an ID that no cluster has
	case len(c.kept) > 0:
		c.expect, c.seeded, c.seeds = 0, true, append(slices.Clone(c.seeds), "file:"+n.path(datadir.SeedsFile))
	}
	return nil
}

// gossipedCluster returns the ID of the cluster that this node belongs to or is joining.
func (n *Node) gossipedCluster() string { return cmp.Or(n.clusterID(), n.discovery.cluster) }

// followSeeds keeps the seeds file up to date, so that any subset of the nodes can find each other after a restart.
func (n *Node) followSeeds(ctx context.Context, f *Folder) error {
	changed := make(chan struct{}, 1)
	wake := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	n.meta.WatchGroups(func([]meta.GroupInfo) { wake() })
	defer n.members.Watch(func(membership.Event) { wake() })()
	kept := n.discovery.kept
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
		others := make(map[string]string)
		for _, node := range n.meta.Nodes() {
			if m, _ := n.members.Member(node.ID); node.Name != n.cfg.Name {
				others[node.Name] = cmp.Or(m.GossipAddr, others[node.Name])
			}
		}
		if now := datadir.UpdateSeeds(kept, others); !slices.Equal(now, kept) {
			if err := f.SaveSeeds(now); err != nil {
				n.logger.Warn("cannot save the addresses of the other nodes for the next start", "error", err)
				continue
			}
			kept = now
		}
	}
}
