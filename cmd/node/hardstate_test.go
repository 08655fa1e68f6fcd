package node

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/stable"
	"github.com/warrenmq/warren/cluster/meta"
)

// A node that lost its votes with a part of its log does not know what it had of the groups there were then. Of
// those that are made later it has forgotten nothing.
func TestGroupsThatAreMadeAfterALossAreWhole(t *testing.T) {
	dir := t.TempDir()
	entries := filepath.Join(dir, "log")
	if err := os.Mkdir(entries, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(entries, "0000000000000001.seg"), bytes.Repeat([]byte("damaged "), 1<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := log.Open(log.OSFS(), entries, log.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	n := &Node{cfg: Config{DataDir: dir}.withDefaults(), log: l}
	path := filepath.Join(dir, "groups.db")
	if err := n.recreateHardState(path); err != nil {
		t.Fatal(err)
	}
	if n.stable, err = stable.Open(path, 0); err != nil {
		t.Fatal(err)
	}
	defer n.stable.Close()
	if !n.forgot(8) {
		t.Error("it knows what it had before it knows the groups")
	}
	for _, groups := range [][]meta.GroupInfo{{{ID: 3}, {ID: 7}}, {{ID: 3}, {ID: 7}, {ID: 8}}} {
		if err := n.remember(groups); err != nil {
			t.Fatal(err)
		}
		if !n.forgot(7) || n.forgot(8) {
			t.Errorf("with groups up to %d: forgot 7: %v, 8: %v", groups[len(groups)-1].ID, n.forgot(7), n.forgot(8))
		}
	}
}
