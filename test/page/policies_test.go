//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/script"
)

func TestPolicyFormsAndPreviews(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	n := live.Start(t, node.Config{}, "n1")[0]
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	_, err = script.Run(ctx, script.Command{
		Argv: []string{"node", "policies.mjs", "http://" + n.HTTP, n.AMQP, *pictures},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	})
	if err != nil {
		t.Error(err)
	}
}
