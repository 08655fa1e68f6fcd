//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/script"
)

func TestGapsAndVerdictsInABrowser(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	n := live.Start(t, node.Config{}, "n1", "n2", "n3")[0]
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	cases, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "charts.mjs", "http://" + n.HTTP, n.AMQP},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	})
	script.Report(t, cases, err)
}
