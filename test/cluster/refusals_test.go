//go:build system

package cluster

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// n2 has the only copy of a queue and is down, and then n3 is reset by force. Each dry run must end as its command does.
func TestCommandsPredictTheirResultsWhileANodeIsDown(t *testing.T) {
	t.Parallel()
	ctx := guarded(t)
	w := RunForTest(ctx, t, Options{})
	n1, n2, n3 := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	expect := func(n *Node, command string, succeeds bool, want string) {
		t.Helper()
		out, err := exec.CommandContext(ctx, w.binary, append([]string{"ctl", "--data", n.Dir}, strings.Fields(command)...)...).CombinedOutput()
		if (err == nil) != succeeds || !strings.Contains(string(out), want) {
			t.Errorf("%s on %s: %v, want success: %t, and %q in\n%s", command, n.Name, err, succeeds, want, out)
		}
	}
	for queue, n := range map[string]*Node{"solo": n2, "erased": n3} {
		ch := openChannel(t, n)
		must(t, ch.Confirm(false))
		_, err := ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 1})
		must(t, err)
		publish(ctx, t, ch, queue, 1)
	}
	must(t, w.AwaitSettled(ctx))
	expect(n1, "forget_cluster_node n2 --dry-run", false, "must be stopped")
	w.script(ctx, t, n3, "stop_app; reset --dry-run") // the replica of the queue erased must stay on n3

	must(t, n2.Kill())
	w.insist(ctx, t, n1, "Queues: 'solo'", "recover_queues")
	w.insist(ctx, t, n3, "Queues: 'solo'", "recover_queues")
	const recovery = `{"args":["recover_queues","--force"],"if":"data_lost"}`
	for _, mode := range []string{" --dry-run", ""} {
		expect(n1, "forget_cluster_node n2 --formatter json"+mode, false,
			`[{"args":["remove_node","n2"],"node":"n2","if":"intended"},{"args":["forget_cluster_node","--force","n2"],"if":"data_lost"}]`)
		expect(n3, "reset"+mode, false, "too few other nodes are running")
	}
	expect(n1, "forget_cluster_node n2 --force --dry-run", true, "Queues: 'solo'")
	expect(n1, "remove_node n2 --formatter json", false, recovery) // n2 is still a member
	if report := w.awaitDoctor(ctx, t, n1, "node_down", true); !strings.Contains(report, recovery+`,{"args":["remove_node","n2"]`) {
		t.Errorf("doctor advises a removal that is refused: %s", report)
	}

	expect(n3, "force_reset --dry-run", true, "will have no majority")
	expect(n3, "force_reset --timeout 60", true, "Node n3 has been erased, and waits for")
	expect(n3, "start_app", false, "Node n3 has not joined its cluster")
	expect(n3, "force_standalone_khepri_boot --dry-run", false, "a node that has kept its data directory")
	if t.Failed() {
		return
	}
	w.insist(ctx, t, n1, "n3 (running on another data directory)", "force_standalone_khepri_boot", "--force", "--dry-run")
	expect(n1, "recover_queues --force --dry-run", false, "no majority")
	if report := w.awaitDoctor(ctx, t, n1, "data_directory_missing", true); strings.Contains(report, "--seeds") {
		t.Errorf("doctor blames the seeds: %s", report)
	}
	must(t, errors.Join(n2.Start(), n3.AwaitReady(ctx)))
}
