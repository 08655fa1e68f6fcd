package datadir

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestInterruptedResetIsFinishedByTheNextStart(t *testing.T) {
	ours := []string{"log/1.seg", "meta/raft.db", "meta.renewed/raft.db", "groups/1/snapshot", "groups.db"}
	foreign := []string{"secret", "groups.db.copy", "log/lost+found/1"}
	then := Plan{Cluster: "c", Through: Seed{"n1:7946", "n1"}}
	for gone := range len(ours) + 1 { // gone is the number of files already removed when the reset was interrupted
		dir := t.TempDir()
		open := func() *Dir {
			t.Helper()
			d, err := Open(dir, "n")
			must(t, err)
			must(t, d.Close())
			return d
		}
		exists := func(file string) bool { _, err := os.Stat(filepath.Join(dir, file)); return err == nil }
		old := open()
		for _, file := range slices.Concat(ours[gone:], foreign) {
			must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o750))
			must(t, os.WriteFile(filepath.Join(dir, file), nil, 0o600))
		}
		must(t, old.MarkForReset(then))
		if _, err := Open(dir, "other"); err == nil || !exists(resetFile) {
			t.Errorf("a node with another name emptied the directory: %v", err)
		}

		d := open()
		if d.Incarnation() == old.Incarnation() || d.Epoch() != 1 {
			t.Errorf("with %d parts gone: %+v follows %+v, want a new server", gone, d.id, old.id)
		}
		for _, file := range slices.Concat(ours, foreign, []string{resetFile}) {
			if want := slices.Contains(foreign, file); exists(file) != want {
				t.Errorf("with %d parts gone: %s exists: %v, want %v", gone, file, !want, want)
			}
		}

		// The plan survives a restart before the node has joined.
		again := open()
		if seeds, err := again.Seeds(); err != nil || again.Incarnation() != d.Incarnation() || again.Plan() != then || !slices.Equal(seeds, []Seed{then.Through}) {
			t.Errorf("the next start has %+v and seeds %v, %v; want %+v", again.id, seeds, err, then)
		}
		must(t, open().ClearPlan())
		if plan := open().Plan(); plan != (Plan{}) {
			t.Errorf("a node with a cluster has the plan %+v", plan)
		}
	}
}

func TestNewIdentityDiscardsOldSeeds(t *testing.T) {
	old := Dir{path: t.TempDir()}
	must(t, old.SaveSeeds([]Seed{{"n1:7946", "n1"}}))
	d, err := Open(old.path, "n")
	must(t, err)
	defer d.Close()
	if seeds, err := d.Seeds(); err != nil || len(seeds) > 0 {
		t.Errorf("seeds %v, %v", seeds, err)
	}
}
