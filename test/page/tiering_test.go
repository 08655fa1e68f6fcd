//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/node/nodetest"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

func TestTieredStreamInABrowser(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	history := nodetest.WithDefinitions([]byte(`{"queues": [
		{"vhost": "/", "name": "history", "durable": true, "arguments": {"x-queue-type": "stream", "x-stream-max-segment-size-bytes": 1048576}}]}`))
	n := nodetest.Start(t, history, nodetest.WithConfig(func(c *node.Config) { c.World.ObjectStore = new(memstore.Store) })).Nodes[0]

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	_, err = script.Run(ctx, script.Command{
		Argv: []string{"node", "tiering.mjs", n.ManagementURL()},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	})
	if err != nil {
		t.Error(err)
	}
}
