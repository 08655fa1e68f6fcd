package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node/internal/discovery"
	"github.com/warrenmq/warren/test/ports"
)

// A failing join must time out by itself. An operator cannot cancel it, because a node accepts no admin commands while it is joining.
func TestNodeRestartsStandaloneIfJoiningTimesOut(t *testing.T) {
	var at [4]string
	for i := range at {
		var err error
		if at[i], err = ports.Address(); err != nil {
			t.Fatal(err)
		}
	}
	cfg := Config{Name: "n", DataDir: t.TempDir(), Expect: 1, Listen: at[0], Gossip: at[1], Peer: at[2], Logger: slog.New(slog.DiscardHandler)}
	f, err := OpenFolder(cfg.DataDir, cfg.Name)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.MarkForReset(datadir.Plan{Cluster: strings.Repeat("c", 32), Through: datadir.Seed{Address: at[3], Node: "gone"}}), f.Close()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	members := 0
	cfg.StopTimeout = 3 * time.Minute
	cfg.World = World{NoControl: true, JoinTimeout: 100 * time.Millisecond, Ready: func(n *Node) {
		members = len(n.Status().Nodes)
		stop()
	}}
	if err := Run(ctx, cfg); err != nil || members != 1 {
		t.Errorf("the node started in a cluster of %d, want 1: %v", members, err)
	}
}

func TestNodeThatRestartsDuringAJoinDoesNotFormACluster(t *testing.T) {
	dir, plan := t.TempDir(), datadir.Plan{Cluster: "c", Through: datadir.Seed{Address: "n1:7946", Node: "n1"}}
	for start := range 3 {
		f, err := OpenFolder(dir, "n")
		if err != nil {
			t.Fatal(err)
		}
		if start == 0 {
			err = f.MarkForReset(plan)
		} else if got, err := discovery.New(nil, 1, dir, f.Dir); err != nil {
			t.Fatal(err)
		} else if got.Expect != 0 || got.Cluster != "c" || !slices.Equal(got.Saved, []datadir.Seed{plan.Through}) {
			t.Errorf("start %d: %+v, want to join %+v", start, got, plan)
		}
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
