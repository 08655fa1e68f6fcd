// Package discovery decides how a node finds its cluster, and saves the addresses of its peers for the next start.
package discovery

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/internal/wait"
)

// Plan describes how a node finds its cluster. It is derived from the node's settings and data directory.
type Plan struct {
	Seeds   []string
	Expect  int
	Seeded  bool           // if set, the node searches for a cluster before forming a single-node cluster
	Joining bool           // whether a join_cluster command is in progress
	Saved   []datadir.Seed // the seeds found in the data directory at startup
	// Cluster is the cluster ID to announce in gossip until the node joins a cluster. Without an ID, another cluster that still remembers
	// the node's address could add the node as a new member.
	Cluster string
}

// New returns the plan for a node whose data directory is at path. dir is nil if an embedding program manages the directory.
func New(seeds []string, expect int, path string, dir *datadir.Dir) (p Plan, err error) {
	p = Plan{Seeds: seeds, Expect: expect, Seeded: len(seeds) > 0}
	if dir == nil {
		return p, nil
	}
	if p.Saved, err = dir.Seeds(); err != nil {
		return p, fmt.Errorf("data directory %s: %w", path, err)
	}
	p.Cluster, p.Joining = dir.Plan().Cluster, dir.Plan().Cluster != ""
	switch {
	case dir.Plan().Alone:
		p.Expect, p.Seeded, p.Cluster = 1, false, strings.Repeat(dir.Incarnation(), 2) // announce a made-up cluster ID, so that no existing cluster adds this node as a member
	case len(p.Saved) > 0:
		p.Expect, p.Seeded, p.Seeds = 0, true, append(slices.Clone(seeds), "file:"+filepath.Join(path, datadir.SeedsFile))
	}
	return p, nil
}

// SeedWriter maintains the seeds file in a data directory.
type SeedWriter struct {
	Name    string // this node's name
	Dir     *datadir.Dir
	Saved   []datadir.Seed // the file's initial content
	Meta    *meta.Meta
	Members *membership.Membership
	Logger  *slog.Logger
}

// Run keeps the seeds file up to date, so that any subset of the nodes can find each other after a restart.
func (w SeedWriter) Run(ctx context.Context) error {
	changed := make(chan struct{}, 1)
	w.Meta.WatchGroups(func([]meta.GroupInfo) { wait.Signal(changed) })
	defer w.Members.Watch(func(membership.Event) { wait.Signal(changed) })()
	kept := w.Saved
	for wait.On(ctx, changed) {
		others := make(map[string]string)
		for _, node := range w.Meta.Nodes() {
			if m, _ := w.Members.Member(node.ID); node.Name != w.Name {
				others[node.Name] = cmp.Or(m.GossipAddr, others[node.Name])
			}
		}
		if now := datadir.UpdateSeeds(kept, others); !slices.Equal(now, kept) {
			if err := w.Dir.SaveSeeds(now); err != nil {
				w.Logger.Warn("cannot save the addresses of the other nodes for the next start", "error", err)
				continue
			}
			kept = now
		}
	}
	return nil
}
