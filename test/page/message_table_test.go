//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

func TestMessageTableInABrowser(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Binary(); err != nil { // build before the timeout starts
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	n := cluster.RunForTest(ctx, t, cluster.Options{}).Nodes[0]
	cases, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "message_table.mjs", "http://" + n.HTTP, n.AMQP},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	})
	script.Report(t, cases, err)
}
