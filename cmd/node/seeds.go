package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
)

// seedsFile has where the other nodes were last, for a node whose settings do not say so: a file of seeds as
// membership reads them, with the name of each node as its comment.
const seedsFile = "last.seeds"

// seed is a line of it.
type seed struct {
	Address string `json:"address"`
	Node    string `json:"node"` // "": not known
}

func (f *Folder) readSeeds() (seeds []seed, err error) {
	b, err := os.ReadFile(filepath.Join(f.path, seedsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for line := range strings.Lines(string(b)) {
		address, node, _ := strings.Cut(line, "#")
		if address = strings.TrimSpace(address); address != "" {
			seeds = append(seeds, seed{address, strings.TrimSpace(node)})
		}
	}
	return seeds, err
}

func (f *Folder) keepSeeds(seeds []seed) error {
	var b []byte
	for _, s := range seeds {
		b = fmt.Appendf(b, "%s # %s\n", s.Address, s.Node)
	}
	return replaceFile(filepath.Join(f.path, seedsFile), b)
}

// discoveryPlan says how a node finds its cluster, based on its settings and its data directory.
type discoveryPlan struct {
	seeds   []string
	expect  int
	seeded  bool   // it looks around before it forms a cluster of one
	joining bool   // by join_cluster
	kept    []seed // in the folder at the start
	// cluster is what the node says in gossip until it belongs to one, so that the members of any other, who
	// may remember its address, do not draw it in.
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
	if c.kept, err = f.readSeeds(); err != nil {
		return fmt.Errorf("data directory %s: %w", f.path, err)
	}
	c.cluster, c.joining = f.id.Begins.Cluster, f.id.Begins.Cluster != ""
	switch {
	case f.id.Begins.Alone:
		c.expect, c.seeded, c.cluster = 1, false, strings.Repeat(f.id.Incarnation, 2) // an id that nobody has
	case len(c.kept) > 0:
		c.expect, c.seeded, c.seeds = 0, true, append(slices.Clone(c.seeds), "file:"+n.path(seedsFile))
	}
	return nil
}

// gossipedCluster is the cluster that this node belongs to, or is going to.
func (n *Node) gossipedCluster() string { return cmp.Or(n.clusterID(), n.discovery.cluster) }

// followSeeds keeps the file up to date, so that the nodes find each other whichever of them start.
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
		if now := currentSeeds(kept, others); !slices.Equal(now, kept) {
			if err := f.keepSeeds(now); err != nil {
				n.logger.Warn("cannot save the addresses of the other nodes for the next start", "error", err)
				continue
			}
			kept = now
		}
	}
}

// currentSeeds brings seeds up to date with the other nodes of the cluster and their addresses, "" where none was
// heard of. A host's name stays beside the address, as it may outlast it.
func currentSeeds(kept []seed, others map[string]string) (seeds []seed) {
	for _, s := range kept {
		address, member := others[s.Node]
		_, err := netip.ParseAddrPort(s.Address)
		if named := err != nil; member && (named || address == "") || s.Node == "" && len(others) > 0 {
			seeds = append(seeds, s)
		}
	}
	for node, address := range others {
		if address != "" {
			seeds = append(seeds, seed{address, node})
		}
	}
	slices.SortFunc(seeds, func(a, b seed) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Address, b.Address)) })
	return seeds
}
