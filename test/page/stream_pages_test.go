//go:build long

package page

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

func TestStreamPagesInABrowser(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	binary, err := cluster.Binary()
	if err != nil { // build before the timeout starts
		t.Fatal(err)
	}
	commands := t.TempDir() // for warrenctl, which runs the commands that the UI shows
	if err := os.Symlink(binary, filepath.Join(commands, "warrenctl")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	n := cluster.RunForTest(ctx, t, cluster.Options{}).Nodes[0]
	url := "http://" + n.HTTP
	cases, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "stream_pages.mjs", url, n.AMQP, *pictures},
		Env: []string{
			"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules"),
			"PATH=" + commands + ":" + os.Getenv("PATH"), "WARREN_URL=" + url, "WARREN_USERNAME=guest", "WARREN_PASSWORD=guest",
		},
	})
	script.Report(t, cases, err)
}
