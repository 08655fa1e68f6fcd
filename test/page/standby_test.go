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

func TestUIShowsThePairOnBothSides(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Binary(); err != nil { // build before the timeout starts
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	primary := cluster.RunForTest(ctx, t, cluster.Options{Size: 1})
	standby := cluster.RunStandbyForTest(ctx, t, primary)
	if _, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "standby.mjs", "http://" + primary.Nodes[0].HTTP, "http://" + standby.Nodes[0].HTTP},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	}); err != nil {
		t.Error(err)
	}
}
