package datadir

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/stable"
	"github.com/warrenmq/warren/cluster/meta"
)

// If a node loses its votes and part of its log, any existing group may be affected. Groups created later are not affected.
func TestLosingHardStateDoesNotAffectGroupsThatAreCreatedLater(t *testing.T) {
	dir := t.TempDir()
	entries := filepath.Join(dir, "log")
	must(t, os.Mkdir(entries, 0o700))
	must(t, os.WriteFile(filepath.Join(entries, "0000000000000001.seg"), bytes.Repeat([]byte("damaged "), 1<<10), 0o600))
	l, err := log.Open(log.OSFS(), entries, log.Config{})
	must(t, err)
	defer l.Close()
	s := &Stores{Path: dir, Log: l, OpenHardState: func(path string) (HardState, error) { return stable.Open(path, 0) }}
	path := filepath.Join(dir, "groups.db")
	must(t, s.recreateHardState(path))
	if s.HardState, err = stable.Open(path, 0); err != nil {
		t.Fatal(err)
	}
	defer s.HardState.Close()
	if !s.MayHaveLost(8) {
		t.Error("the loss is bounded before the groups are known")
	}
	for _, groups := range [][]meta.GroupInfo{{{ID: 3}, {ID: 7}}, {{ID: 3}, {ID: 7}, {ID: 8}}} {
		must(t, s.BoundLoss(groups))
		if !s.MayHaveLost(7) || s.MayHaveLost(8) {
			t.Errorf("with groups up to %d: may have lost 7: %v, 8: %v", groups[len(groups)-1].ID, s.MayHaveLost(7), s.MayHaveLost(8))
		}
	}
}
