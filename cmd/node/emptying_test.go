package node

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestAnEmptyingIsFinishedByTheNextStart(t *testing.T) {
	ours := []string{"log/1.seg", "meta/raft.db", "meta.renewed/raft.db", "groups/1/snapshot", "groups.db"}
	foreign := []string{"secret", "groups.db.copy", "log/lost+found/1"}
	then := beginning{Cluster: "c", Through: seed{"n1:7946", "n1"}}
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
		must(old.condemn(then))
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
		must(n.setCourse())
		if c := n.course; n.folder.Incarnation() != f.Incarnation() || c.expect != 0 || c.cluster != "c" || !slices.Equal(c.kept, []seed{then.Through}) {
			t.Errorf("the start after: %+v, want to join %+v", c, then)
		}
		must(open().begun())
		if begins := open().id.Begins; begins != (beginning{}) {
			t.Errorf("a node with a cluster begins with %+v", begins)
		}
	}
}
