//go:build system

package cluster

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/docs"
)

// snapshot copies the data directory of a stopped node.
func (n *Node) snapshot(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("cp", "-a", "--sparse=always", n.Dir, n.Dir+".snapshot").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// restoreStep returns the commands of a step in snapshots.md.
func restoreStep(t *testing.T, step int) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/operate/snapshots.md")
	must(t, err)
	return docs.Blocks(string(text))[step].Text
}

// restoreSnapshots stops the nodes and replaces their data directories, as snapshots.md says.
func (w *Warren) restoreSnapshots(ctx context.Context, t *testing.T, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		w.followRunbook(ctx, t, n, restoreStep(t, 0))
	}
	for _, n := range nodes {
		must(t, os.RemoveAll(n.Dir))
		must(t, os.Rename(n.Dir+".snapshot", n.Dir))
	}
}

func (w *Warren) startRestored(ctx context.Context, t *testing.T, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		w.followRunbook(ctx, t, n, restoreStep(t, 1))
	}
	for _, n := range nodes {
		must(t, n.AwaitReady(ctx))
	}
}

// fillQueue declares a queue through a node, and publishes confirmed messages to it.
func fillQueue(ctx context.Context, t *testing.T, n *Node, queue string, messages int) {
	t.Helper()
	ch := openChannel(t, n)
	must(t, ch.Confirm(false))
	_, err := ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	must(t, err)
	publish(ctx, t, ch, queue, messages)
}

// wantRevertFinding waits until doctor reports a revert, and its output has the given text.
func (w *Warren) wantRevertFinding(ctx context.Context, t *testing.T, n *Node, text string) {
	t.Helper()
	for poll := time.Tick(pollEvery); ; <-poll {
		doctor := exec.CommandContext(ctx, w.binary, "ctl", "--data", n.Dir, "doctor", "--formatter", "json")
		doctor.Env = Environment()
		out, err := doctor.CombinedOutput()
		if strings.Contains(string(out), "disk_reverted") && strings.Contains(string(out), text) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("doctor does not report the revert: %v\n%s", err, out)
		}
	}
}

func TestSnapshotsAreRestoredAsDocumented(t *testing.T) {
	t.Parallel()
	t.Run("one node", restoreOneNode)
	t.Run("all nodes", restoreAllNodes)
}

// The node goes back to before its previous run.
func restoreOneNode(t *testing.T) {
	t.Parallel()
	ctx := guarded(t)
	w := RunForTest(ctx, t, Options{})
	n1 := w.Nodes[0]
	must(t, n1.Stop(ctx))
	n1.snapshot(t)
	w.startRestored(ctx, t, n1)
	fillQueue(ctx, t, n1, "orders", 20)

	w.restoreSnapshots(ctx, t, n1)
	w.startRestored(ctx, t, n1)
	fillQueue(ctx, t, n1, "orders", 10)
	take(ctx, t, openChannel(t, w.Nodes[1]), "orders", 30)
	w.wantRevertFinding(ctx, t, w.Nodes[1], "node_reverted")
}

// The node with the newest snapshot starts last, and then has to lead.
func restoreAllNodes(t *testing.T) {
	t.Parallel()
	ctx := guarded(t)
	w := RunForTest(ctx, t, Options{})
	n1, n2, n3 := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	fillQueue(ctx, t, n1, "orders", 5)
	must(t, w.Stop(ctx))
	n1.snapshot(t)
	n2.snapshot(t)
	w.startRestored(ctx, t, n1, n2, n3)
	fillQueue(ctx, t, n3, "orders", 40)
	fillQueue(ctx, t, n3, "abandoned", 40)
	must(t, n3.Stop(ctx))
	n3.snapshot(t)
	w.startRestored(ctx, t, n3)

	w.restoreSnapshots(ctx, t, n1, n2, n3)
	w.startRestored(ctx, t, n1, n2)
	fillQueue(ctx, t, n1, "orders", 10)
	w.startRestored(ctx, t, n3)
	w.wantRevertFinding(ctx, t, n1, "has these queues: 'orders'")
	w.followRunbook(ctx, t, n1, "until warrenctl transfer_leadership orders "+n3.Name+"; do sleep 1; done")
	q, err := openChannel(t, n1).QueueDeclarePassive("orders", true, false, false, false, nil)
	must(t, err)
	if q.Messages != 15 {
		t.Fatalf("the queue has %d messages, want the 5 of the snapshots and the 10 new ones", q.Messages)
	}
	take(ctx, t, openChannel(t, n1), "orders", 15)
}
