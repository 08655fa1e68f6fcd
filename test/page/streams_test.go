//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node/nodetest"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/rawstream"
	"github.com/warrenmq/warren/test/script"
)

func TestStreamClientsInABrowser(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	events := nodetest.WithDefinitions([]byte(`{"queues": [{"vhost": "/", "name": "events", "durable": true, "arguments": {"x-queue-type": "stream"}}]}`))
	n := nodetest.Start(t, nodetest.WithStreamProtocol(), events).Nodes[0]
	c := rawstream.Dial(t, n.StreamAddr, "shop")
	c.DeclarePublisher("events", "<i>checkout</i>")
	for id := range uint64(9) {
		c.Publish(id)
	}
	c.StoreOffset("events", "<b>billing</b>", 1)
	c.Subscribe(0, "events", 0, "name", "audit")

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	_, err = script.Run(ctx, script.Command{
		Argv: []string{"node", "streams.mjs", n.ManagementURL()},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	})
	if err != nil {
		t.Error(err)
	}
}
