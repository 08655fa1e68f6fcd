package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReplacedDataIsKeptAside(t *testing.T) {
	files := []string{"log/1.seg", "log/streams/1.stream", "meta/raft.db", "groups/1/snapshot", "groups.db"}
	then := Plan{Through: Seed{"n1:7946", "n1"}}
	for _, interrupted := range []bool{false, true} {
		dir := t.TempDir()
		old := startOnce(t, dir)
		for _, file := range files {
			must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o750))
			must(t, os.WriteFile(filepath.Join(dir, file), nil, 0o600))
		}
		must(t, old.MarkReplaced(then))
		if interrupted {
			must(t, old.setAside(asidePrefix+old.Incarnation()))
		}
		d := startOnce(t, dir)
		if d.Incarnation() == old.Incarnation() || d.Plan() != then {
			t.Errorf("%+v follows %+v, want a new server with the plan %+v", d.id, old.id, then)
		}
		must(t, d.MarkForReset(Plan{}))
		startOnce(t, dir)
		for _, file := range files {
			if _, err := os.Stat(filepath.Join(d.SetAside(), file)); err != nil {
				t.Error(err)
			}
		}
		if kept := startOnce(t, d.SetAside()); kept.Incarnation() != old.Incarnation() {
			t.Errorf("the subdirectory has the identity %+v, want %+v", kept.id, old.id)
		}
	}
}
