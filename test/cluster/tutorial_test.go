//go:build system

package cluster

import (
	"context"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The test follows RabbitMQ's clustering guide: standalone nodes join a cluster and then leave it.
func TestTheClusteringTutorial(t *testing.T) {
	t.Parallel()
	const messages = 10
	ctx := guarded(t)
	w := apart(t)
	fill := func(n *Node, queue string, replicas int) {
		t.Helper()
		ch := openChannel(t, n)
		must(t, ch.Confirm(false))
		_, err := ch.QueueDeclare(queue, true, false, false, false, map[string]any{"x-queue-type": "quorum", "x-quorum-initial-group-size": replicas})
		must(t, err)
		publish(ctx, t, ch, queue, messages)
	}
	all := slices.Clone(w.Nodes)
	n1, n2, n3 := all[0], all[1], all[2]
	must(t, w.Start(ctx))
	fill(n1, "before", 3)
	fill(n3, "own", 3)

	w.script(ctx, t, n2, "stop_app; reset; join_cluster rabbit@localhost; start_app")
	w.script(ctx, t, n3, "stop_app")
	if out, err := w.control(ctx, n3, "join_cluster rabbit@localhost"); err == nil || !strings.Contains(out, "force_reset") {
		t.Fatalf("joining from a node that has a queue: %v, %s", err, out)
	}
	w.script(ctx, t, n3, "force_reset; join_cluster "+w.gossip[0]+"; start_app")
	must(t, w.AwaitSettled(ctx))
	fill(n3, "after", 3)
	fill(n1, "single", 1)

	// Stop the node through which the other two joined. After a restart, those two must find each other without it.
	must(t, w.Stop(ctx))
	w.Nodes = all[1:]
	must(t, w.Start(ctx))
	w.Nodes = all
	must(t, w.Start(ctx))
	must(t, w.AwaitSettled(ctx))

	// A node can also leave a cluster that has only two voters.
	for i, n := range all[:2] {
		pid := n.PID()
		w.script(ctx, t, n, "stop_app; reset; start_app")
		if s, err := n.Status(ctx); err != nil || len(s.Nodes) != 1 || len(s.Queues) != 0 || n.PID() != pid || !n.Running() {
			t.Fatalf("%s after its reset: %+v, %v; want it alone and empty", n.Name, s, err)
		}
		w.Nodes = all[i+1:]
		must(t, w.AwaitSettled(ctx))
	}
	fill(n1, "anew", 3)
	fill(n3, "last", 3)
	for _, queue := range []string{"before", "after", "single"} {
		take(ctx, t, openChannel(t, n3), queue, messages)
	}
}

// apart creates three standalone nodes with a shared secret and no seeds. As on separate machines, they have different IP addresses and the
// same gossip port.
func apart(t *testing.T) *Warren {
	t.Helper()
	w := NewForTest(t, Options{Secret: "the same on all three of the nodes"})
	all := slices.Clone(w.Nodes)
	t.Cleanup(func() { w.Nodes = all })
	_, port, _ := net.SplitHostPort(w.gossip[0])
	for i, n := range all {
		at := slices.Index(n.argv, "--seeds")
		n.argv = slices.Delete(n.argv, at, at+4) // removes --seeds and --expect with their values
		n.argv[slices.Index(n.argv, "--gossip")+1] = net.JoinHostPort("127.0.0."+strconv.Itoa(i+1), port)
	}
	return w
}

// script runs semicolon-separated commands on a node. Each command must succeed.
func (w *Warren) script(ctx context.Context, t *testing.T, n *Node, commands string) {
	t.Helper()
	for command := range strings.SplitSeq(commands, ";") {
		began := time.Now()
		if out, err := w.control(ctx, n, command); err != nil {
			t.Fatalf("%s at %s: %v\n%s", command, n.Name, err, out)
		}
		t.Logf("%s at %s: %v", command, n.Name, time.Since(began))
	}
}

func (w *Warren) control(ctx context.Context, n *Node, command string) (string, error) {
	cmd := exec.CommandContext(ctx, w.binary, append([]string{"--data", n.Dir}, strings.Fields(command)...)...)
	cmd.Args[0], cmd.Env = "rabbitmqctl", Environment()
	out, err := cmd.CombinedOutput()
	return string(out), err
}
