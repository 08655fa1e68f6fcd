//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

func TestMovingAQueueInABrowser(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Binary(); err != nil { // build before the timeout starts
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	w := cluster.RunForTest(ctx, t, cluster.Options{})
	if err := w.AwaitHome(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "move.mjs", "http://" + w.Nodes[0].HTTP, w.Nodes[0].AMQP, *pictures},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	}); err != nil {
		t.Error(err)
	}
}
