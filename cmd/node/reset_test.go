package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node/internal/discovery"
	"github.com/warrenmq/warren/cmd/node/internal/reset"
	"github.com/warrenmq/warren/test/ports"
)

// A failing join must time out by itself. An operator cannot cancel it, because a node accepts no admin commands while it is joining.
func TestNodeRestartsStandaloneIfJoiningTimesOut(t *testing.T) {
	t.Parallel()
	var at [4]string
	for i := range at {
		var err error
		if at[i], err = ports.Address(); err != nil {
			t.Fatal(err)
		}
	}
	cfg := Config{Name: "n", DataDir: t.TempDir(), Expect: 1, Listen: at[0], Gossip: at[1], Peer: at[2], Logger: slog.New(slog.DiscardHandler)}
	f, err := OpenDataDir(cfg.DataDir, cfg.Name)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.MarkForReset(datadir.Plan{Cluster: strings.Repeat("c", 32), Through: datadir.Seed{Address: at[3], Node: "gone"}}), f.Close()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute)
	defer stop()
	members := 0
	cfg.StopTimeout = 3 * time.Minute
	cfg.World = World{NoControl: true, Segments: 1 << 20, JoinTimeout: 100 * time.Millisecond, Ready: func(n *Node) {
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
		f, err := OpenDataDir(dir, "n")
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

func TestResetKeepsRetainedMessages(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ inMeta, late bool }{
		"empty again":                     {},
		"late message in the queue group": {late: true},
		"late message in the meta group":  {inMeta: true, late: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var at [3]string
			for i := range at {
				var err error
				at[i], err = ports.Address()
				if err != nil {
					t.Fatal(err)
				}
			}
			ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute)
			defer stop()
			var clusterIDs []string
			cfg := Config{Name: "n", DataDir: t.TempDir(), Expect: 1, Listen: at[0], Gossip: at[1], Peer: at[2], Logger: slog.New(slog.DiscardHandler)}
			cfg.StopTimeout, cfg.First.VHost = 3*time.Minute, "/"
			cfg.World = World{NoControl: true, Segments: 1 << 20, Ready: func(n *Node) {
				clusterIDs = append(clusterIDs, n.cluster.Meta.ClusterID())
				if len(clusterIDs) > 1 {
					stop()
					return
				}
				defer n.halt()
				retain := func(payload string) (err error) {
					c := mqttstate.Retain{VHost: "/", Message: mqttstate.Message{Topic: "t", Payload: []byte(payload)}}
					if test.inMeta {
						_, err = n.retained.MetaStore().Apply(ctx, c)
					}
					if !test.inMeta || errors.Is(err, mqttstate.ErrRetainedMoved) {
						_, err = n.retained.Apply(ctx, c)
					}
					return err
				}
				err := errors.Join(retain("x"), n.Drain(ctx))
				_, refusal := n.resetter.Reset(ctx, false)
				if !errors.Is(refusal, reset.ErrNotEmpty) || !strings.Contains(refusal.Error(), "retained") {
					t.Errorf("reset with a retained message: %v", refusal)
				}
				err = errors.Join(err, retain(""))
				_, refusal = n.resetter.Reset(ctx, false)
				if test.late {
					err = errors.Join(err, retain("late"))
				}
				if err != nil || refusal != nil {
					t.Error(errors.Join(err, refusal))
				}
			}}
			err := Run(ctx, cfg)
			if err != nil || len(clusterIDs) != 2 {
				t.Fatalf("the node started %d times, want 2: %v", len(clusterIDs), err)
			}
			if kept := clusterIDs[0] == clusterIDs[1]; kept != test.late {
				t.Errorf("data kept: %v, want %v", kept, test.late)
			}
		})
	}
}
