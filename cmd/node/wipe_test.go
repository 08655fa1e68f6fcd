package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/ports"
)

func TestAnEmptyingIsFinishedByTheNextStart(t *testing.T) {
	ours := []string{"log/1.seg", "meta/raft.db", "meta.renewed/raft.db", "groups/1/snapshot", "groups.db"}
	foreign := []string{"secret", "groups.db.copy", "log/lost+found/1"}
	then := bootstrapPlan{Cluster: "c", Through: seed{"n1:7946", "n1"}}
	for gone := range len(ours) + 1 { // how far the start before has come
		dir := t.TempDir()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		open := func() *Folder {
			t.Helper()
			f, err := OpenFolder(dir, "n")
			must(err)
			must(f.Close())
			return f
		}
		there := func(file string) bool { _, err := os.Stat(filepath.Join(dir, file)); return err == nil }
		old := open()
		for _, file := range slices.Concat(ours[gone:], foreign) {
			must(os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o750))
			must(os.WriteFile(filepath.Join(dir, file), nil, 0o600))
		}
		must(old.markForReset(then))
		if _, err := OpenFolder(dir, "other"); err == nil || !there(emptyingFile) {
			t.Errorf("another node empties the folder: %v", err)
		}

		f := open()
		if f.Incarnation() == old.Incarnation() || f.Epoch() != 1 {
			t.Errorf("with %d parts gone: %+v follows %+v, want a new server", gone, f.id, old.id)
		}
		for _, file := range slices.Concat(ours, foreign, []string{emptyingFile}) {
			if want := slices.Contains(foreign, file); there(file) != want {
				t.Errorf("with %d parts gone: %s is there: %v, want %v", gone, file, !want, want)
			}
		}

		// A node that ends before it has joined goes on with that, and begins no cluster.
		n := &Node{cfg: Config{DataDir: dir, Expect: 1}, folder: open()}
		must(n.planDiscovery())
		if c := n.discovery; n.folder.Incarnation() != f.Incarnation() || c.expect != 0 || c.cluster != "c" || !slices.Equal(c.kept, []seed{then.Through}) {
			t.Errorf("the start after: %+v, want to join %+v", c, then)
		}
		must(open().begun())
		if begins := open().id.Begins; begins != (bootstrapPlan{}) {
			t.Errorf("a node with a cluster begins with %+v", begins)
		}
	}
}

// Until it has a cluster no command reaches a node.
func TestANodeThatDoesNotFindTheClusterToJoinIsOnItsOwnAgain(t *testing.T) {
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
	if err := errors.Join(f.markForReset(bootstrapPlan{Cluster: strings.Repeat("c", 32), Through: seed{at[3], "gone"}}), f.Close()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	members := 0
	cfg.World = World{NoControl: true, JoinTimeout: 100 * time.Millisecond, Ready: func(n *Node) {
		members = len(n.outline().Nodes)
		stop()
	}}
	if err := Run(ctx, cfg); err != nil || members != 1 {
		t.Errorf("it has served in a cluster of %d, %v", members, err)
	}
}

func TestANewServerKnowsNothingOfTheOthersOfAnOldOne(t *testing.T) {
	old := Folder{path: t.TempDir()}
	if err := old.keepSeeds([]seed{{"n1:7946", "n1"}}); err != nil {
		t.Fatal(err)
	}
	f, err := OpenFolder(old.path, "n")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if seeds, err := f.readSeeds(); err != nil || len(seeds) > 0 {
		t.Errorf("seeds %v, %v", seeds, err)
	}
}
