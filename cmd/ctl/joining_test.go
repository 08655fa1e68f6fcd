package ctl

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
)

// RabbitMQ scripts usually run "reset" and then "join_cluster". That sequence must not harm a cluster already formed with --seeds.
func TestAMemberWithSeedsRejoinsAfterAReset(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, "a", "b")
	a, b := nodes[0], nodes[1]
	b.do(t, "declare_queue", "q")
	b.do(t, "publish", "q", "kept")
	for _, command := range [][]string{{"stop_app"}, {"reset"}, {"join_cluster", "rabbit@a"}, {"start_app"}} {
		b.do(t, command...)
	}
	a.shows(t, "two nodes", func(s *control.Status) bool { return len(s.Nodes) == 2 && len(s.Meta.Voters) == 2 })
	b.until(t, "q\t1\n", "list_queues", "name", "messages")
}

// After a reset, a node must stay empty so that it can join a cluster. It therefore loads its definitions only at start_app.
func TestStartAppReloadsDefinitionsAfterReset(t *testing.T) {
	t.Parallel()
	n := startNodesWith(t, node.Config{Definitions: func(context.Context) ([]node.Definitions, error) {
		return []node.Definitions{{Name: "file", Text: []byte(`{"vhosts":[{"name":"/"}],"queues":[{"vhost":"/","name":"q","durable":true}]}`)}}, nil
	}}, "n1")[0]
	for _, command := range []string{"stop_app", "force_reset", "reset", "start_app"} {
		n.do(t, command)
	}
	if out := n.do(t, "-s", "list_queues", "name"); out != "q\n" {
		t.Errorf("list_queues: %q, want q", out)
	}
}
