package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/warrenmq/warren/test/chaos/operator"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	historyLength = 30
	// upgradedRelease is the release with which every second history starts.
	upgradedRelease = "0.5.0"
)

// operatedNode implements operator.Machine.
type operatedNode struct {
	*cluster.Node
	mu *sync.Mutex // the clients ask whether the node runs while the history starts it
}

func (n operatedNode) Running() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.Node.Running()
}

func (n operatedNode) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.Node.Start()
}

func (n operatedNode) Name() string { return n.Node.Name }
func (n operatedNode) Dir() string  { return n.Node.Dir }

func (n operatedNode) Wipe(expect int) error {
	n.Use("--expect", strconv.Itoa(expect))
	return n.Node.Wipe()
}

// operatorHistories starts new histories until its time is over. The -n flag sets the minutes.
func operatorHistories(ctx context.Context, r *run) error {
	duration, total := time.Duration(r.size(30, 1, 1))*time.Minute, operator.Stats{}
	for began, seed := time.Now(), rand.Uint64N(1_000_000); time.Since(began) < duration; seed++ {
		h := operator.Draw(rand.New(rand.NewPCG(seed, 0)), historyLength)
		r.printf("seed %d: %s", seed, h)
		stats, err := runHistory(ctx, r, seed, h)
		if err != nil {
			return fmt.Errorf("seed %d: %w", seed, err)
		}
		total["histories"]++
		for name, count := range stats {
			total[name] += count
		}
	}
	r.printf("checked %v", total)
	return nil
}

func runHistory(ctx context.Context, r *run, seed uint64, h operator.History) (stats operator.Stats, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w, o := operator.World{Logf: r.logSince(time.Now()), RealDirs: true}, cluster.Options{Size: operator.Slots}
	if seed%2 == 0 {
		current, err := cluster.Binary()
		release, missing := cluster.ReleaseDir(upgradedRelease)
		if err = errors.Join(err, missing); err != nil {
			return nil, err
		}
		o.Binary, w.Upgrade = filepath.Join(release, "warren"), func(m operator.Machine) { m.(operatedNode).Become(current) }
	}
	err = withStoppedCluster(r, o, func(east *cluster.Warren) error {
		return withStoppedCluster(r, o, func(west *cluster.Warren) (err error) {
			p := &regions{east: &region{Warren: east}, west: &region{Warren: west}}
			if err := errors.Join(p.connect(ctx, p.east, "east"), p.connect(ctx, p.west, "west")); err != nil {
				return err
			}
			w.CutLink, w.TempDir = p.link.cut, east.Dir
			for i, c := range []*region{p.east, p.west} {
				w.Clusters[i] = operator.Cluster{Site: c.site, Size: operator.Sizes(seed)[i]}
				for slot, n := range c.Nodes {
					w.Clusters[i].Machines[slot] = operatedNode{n, new(sync.Mutex)}
				}
			}
			stats, err = operator.Run(ctx, w, h, seed)
			return errors.Join(err, panicked(east.Nodes), panicked(west.Nodes))
		})
	})
	return stats, err
}
