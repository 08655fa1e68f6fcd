package node_test

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

func TestOverviewReportsNodeSettings(t *testing.T) {
	t.Parallel()
	n := live.Start(t, node.Config{First: node.First{QueueType: "quorum"}}, "n")[0]
	client := control.NewClient(n.Dir)
	var overview struct {
		DefaultQueueType string `json:"default_queue_type"`
		Contexts         []struct{ Node, Description, Path, Port string }
	}
	if err := client.Get(t.Context(), control.Path("overview"), &overview); err != nil {
		t.Fatal(err)
	}
	c := overview.Contexts
	if overview.DefaultQueueType != "quorum" || len(c) != 1 || c[0].Node != "n" || c[0].Description != "RabbitMQ Management" || c[0].Path != "/" || "127.0.0.1:"+c[0].Port != n.HTTP {
		t.Errorf("%+v, want quorum queues, and the HTTP API at %s", overview, n.HTTP)
	}
	var self struct {
		EnabledPlugins []string `json:"enabled_plugins"`
	}
	if err := client.Get(t.Context(), control.Path("nodes", "n"), &self); err != nil || !slices.Contains(self.EnabledPlugins, "rabbitmq_management") {
		t.Errorf("plugins %q, %v", self.EnabledPlugins, err)
	}
}
