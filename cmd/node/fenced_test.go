package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cmd/node/internal/view"
)

func TestFencedDataDirectoryIsRefusedUntilTheMarkerIsDeleted(t *testing.T) {
	dir := t.TempDir()
	folder, err := OpenDataDir(dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	b := &builder{Node: &Node{cfg: Config{DataDir: dir}}, dir: folder.Dir}
	b.cluster.Members = new(membership.Membership)
	b.conns, err = peer.NewConns(peer.ConnsConfig{Identity: peer.Identity{ServerID: "n1@1", ClusterID: view.New(&b.cluster).ClusterID}, Resolver: b.cluster.Members})
	if err != nil {
		t.Fatal(err)
	}
	b.conns.Fence("a newer epoch")
	marker := filepath.Join(dir, "fenced")
	if err := b.stopWhenFenced(t.Context()); !errors.Is(err, peer.ErrFenced) || !strings.Contains(err.Error(), marker) {
		t.Errorf("the node stops with %v, want the cause and the remedy", err)
	}
	folder.Close()
	if _, err := OpenDataDir(dir, "n1"); err == nil || !strings.Contains(err.Error(), "a newer epoch") || !strings.Contains(err.Error(), marker) {
		t.Fatalf("the next start: %v, want a refusal with the cause and the remedy", err)
	}
	if err := os.Remove(marker); err != nil {
		t.Fatal(err)
	}
	if folder, err = OpenDataDir(dir, "n1"); err != nil {
		t.Fatalf("without the marker: %v", err)
	}
	folder.Close()
}
