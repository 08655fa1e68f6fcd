package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/peer"
)

func TestFencedDataDirectoryIsRefusedUntilTheMarkerIsDeleted(t *testing.T) {
	dir := t.TempDir()
	folder, err := OpenFolder(dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{cfg: Config{DataDir: dir}, folder: folder, members: new(membership.Membership)}
	n.conns, err = peer.NewConns(peer.ConnsConfig{Identity: peer.Identity{ServerID: "n1@1", ClusterID: n.clusterID}, Resolver: n.members})
	if err != nil {
		t.Fatal(err)
	}
	n.conns.Fence("a newer epoch")
	marker := filepath.Join(dir, "fenced")
	if err := n.stopWhenFenced(t.Context()); !errors.Is(err, peer.ErrFenced) || !strings.Contains(err.Error(), marker) {
		t.Errorf("the node stops with %v, want the cause and the remedy", err)
	}
	folder.Close()
	if _, err := OpenFolder(dir, "n1"); err == nil || !strings.Contains(err.Error(), "a newer epoch") || !strings.Contains(err.Error(), marker) {
		t.Fatalf("the next start: %v, want a refusal with the cause and the remedy", err)
	}
	if err := os.Remove(marker); err != nil {
		t.Fatal(err)
	}
	if folder, err = OpenFolder(dir, "n1"); err != nil {
		t.Fatalf("without the marker: %v", err)
	}
	folder.Close()
}
