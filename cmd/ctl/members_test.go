//go:build system

package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// shows waits until the node's status satisfies a condition.
func (n realNode) shows(t *testing.T, what string, holds func(*control.Status) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	for {
		s, err := control.Get(ctx, n.dir)
		if err == nil && holds(s) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("never shown: %s; %v %+v", what, err, s)
		}
		time.Sleep(pollPause)
	}
}

// atHome reports whether every group has replicas on all three nodes and is led by its preferred node.
func atHome(s *control.Status) bool {
	for _, g := range s.Groups {
		if len(g.Replicas) != 3 || g.Leader == "" || g.Leader != g.Preferred {
			return false
		}
	}
	return len(s.Groups) == 12
}

// A drained node closes its connections with RabbitMQ's error text, refuses new connections and leads no groups. A revived node serves
// clients and leads its groups again.
func TestDrainAndRevive(t *testing.T) {
	// Not parallel: a process that another test forks would briefly keep a closed listener open.
	nodes := startNodes(t, "a", "b", "c")
	a, b := nodes[0], nodes[1]
	for _, n := range nodes {
		n.shows(t, "groups at home", atHome)
	}
	conn, err := a.dial("guest", "guest", "/")
	must(t, err)
	defer conn.Close()
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	a.do(t, "drain")
	select {
	case err := <-closed:
		refused(t, err, amqp.ConnectionForced, "CONNECTION_FORCED - Node was put into maintenance mode")
	case <-time.After(live.Patience):
		t.Error("the connection is still open")
	}
	if nc, err := net.Dial("tcp", a.address); err == nil {
		nc.Close()
		t.Error("a drained node accepts connections")
	}
	idle := func(s *control.Status) bool {
		for _, g := range s.Groups {
			if strings.HasPrefix(g.Leader, "a@") || g.Leader == "" {
				return false
			}
		}
		return !strings.HasPrefix(s.Meta.Leader, "a@") && s.Meta.Leader != ""
	}
	b.shows(t, "a leads nothing", idle)
	if out := b.do(t, "cluster_status"); !strings.Contains(out, "Node: a, status: marked for maintenance\n") || !strings.Contains(out, "Node: b, status: not under maintenance\n") {
		t.Errorf("cluster_status says %s", out)
	} else if !strings.Contains(out, fmt.Sprintf("\nCluster level: %d\nMeta group leader:", level.Known)) {
		t.Errorf("cluster_status does not show the level: %s", out)
	}
	if out := a.do(t, "status"); !strings.Contains(out, fmt.Sprintf("Cluster level: %d (this node supports up to %d)\n", level.Known, level.Known)) {
		t.Errorf("status does not show the level: %s", out)
	}
	var status struct {
		Under bool `json:"is_under_maintenance"`
	}
	if err := json.Unmarshal([]byte(a.do(t, "status", "--formatter", "json")), &status); err != nil || !status.Under {
		t.Errorf("status of the drained node: %+v, %v", status, err)
	}
	// Any node accepts this request on behalf of the named node.
	if err := control.NewClient(b.dir).Delete(t.Context(), control.Path("warren", "nodes", "a", "maintenance"), ""); err != nil {
		t.Fatalf("a is not revived through b: %v", err)
	}
	again, err := a.dial("guest", "guest", "/")
	if err != nil {
		t.Fatalf("cannot connect to a revived node: %v", err)
	}
	again.Close()
	for _, n := range nodes {
		n.shows(t, "groups at home again", atHome)
	}
}

func TestForgetClusterNodeRefusals(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, "a", "b")
	for _, tt := range []struct {
		node, want string
		code       int
	}{
		{"b", "RabbitMQ on node b must be stopped with 'rabbitmqctl -n b stop_app' before it can be removed" + stillRunningHint, exitUnavailable},
		{"a", "RabbitMQ on node a must be stopped with 'rabbitmqctl -n a stop_app' before it can be removed" + stillRunningHint, exitUnavailable},
		{"x", "Node 'x' is not in the cluster.", exitUnavailable},
	} {
		if r := run(t, nodes[0].dir, "forget_cluster_node", tt.node); r.err != "Error:\n"+tt.want+"\n" || r.code != tt.code {
			t.Errorf("forget_cluster_node %s: %+v, want %s (%d)", tt.node, r, tt.want, tt.code)
		}
	}
}

func TestQuorumCriticalNode(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, "a", "b")
	nodes[0].do(t, "declare_queue", "q")
	const line = "queue 'q' in vhost '/' will become unavailable if node a stops\n"
	if r := run(t, nodes[0].dir, "check_if_node_is_quorum_critical", "-q"); r.code != exitUnavailable || !strings.Contains(r.out+r.err, line) {
		t.Errorf("of two: %+v, want %q", r, line)
	}
	if r := run(t, nodes[0].dir, "await_online_quorum_plus_one", "--timeout", "1"); r.code != exitTempFail {
		t.Errorf("of two: %+v", r)
	}
	alone := startNodes(t, "a")[0]
	alone.do(t, "await_online_quorum_plus_one")
	alone.do(t, "check_if_node_is_quorum_critical")
}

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
