//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/script"
)

// The UI must use the path prefix for every asset and API request, because the server serves no other paths.
func TestUIWorksUnderAPathPrefix(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	front := management.Front{Prefix: "/mq/rabbit"}
	n := live.Start(t, node.Config{Management: node.Management{Front: front}}, "n1")[0]
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if _, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "prefix.mjs", "http://" + n.HTTP + front.Prefix},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	}); err != nil {
		t.Error(err)
	}
}
