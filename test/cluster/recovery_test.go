//go:build system

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/control"
)

// Two of three nodes fail permanently. After the first failure, one queue has no majority. After the second, the whole cluster has no
// majority. The surviving node restarts, as it would after a power failure. The operator then forces recovery, and new nodes join.
func TestForcedRecoveryAfterMajorityLoss(t *testing.T) {
	t.Parallel()
	const messages = 20
	ctx := guarded(t)
	w := RunForTest(ctx, t, Options{})
	left := w.Nodes[0]
	ch := openChannel(t, left)
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	for queue, replicas := range map[string]int32{"pair": 2, "usual": 3} {
		args := amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": replicas}
		if _, err := ch.QueueDeclare(queue, true, false, false, false, args); err != nil {
			t.Fatal(err)
		}
		publish(ctx, t, ch, queue, messages)
	}
	_, err := w.QueueLeader(ctx, "pair") // waits until every node knows the queue
	must(t, err)

	lost := w.Nodes[1+slices.IndexFunc(w.Nodes[1:], func(n *Node) bool { return n.holds(ctx, t, "pair") })]
	if err := lost.Kill(); err != nil {
		t.Fatal(err)
	}
	w.insist(ctx, t, left, lost.Name, "recover_queues", "--force")
	publish(ctx, t, ch, "pair", 1)
	publish(ctx, t, ch, "usual", 1) // the confirm proves that both remaining replicas have all messages so far
	take(ctx, t, ch, "pair", messages+1)

	if err := w.Kill(); err != nil {
		t.Fatal(err)
	}
	for _, n := range w.Nodes[1:] {
		if err := n.Wipe(); err != nil {
			t.Fatal(err)
		}
	}
	if err := left.Start(); err != nil {
		t.Fatal(err)
	}
	w.insist(ctx, t, left, "Start it again", "force_standalone_khepri_boot")
	select {
	case <-left.Exited():
	case <-ctx.Done():
		t.Fatal("the node did not exit")
	}
	if err := w.Start(ctx); err != nil {
		t.Fatal(err)
	}
	take(ctx, t, openChannel(t, w.Nodes[1]), "usual", messages+1)
}

// Three of five nodes are lost. The operator chooses a survivor that lacks a queue and a stream of the other one, and follows the advice.
// After a restart, the survivors have applied no definitions and opened no replica.
func TestAForcedBootKeepsTheMessagesOfAnotherSurvivor(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			t.Parallel()
			const messages = 5
			ctx := guarded(t)
			w := RunForTest(ctx, t, Options{Size: 5})
			chosen, other, lost := w.Nodes[0], w.Nodes[1], w.Nodes[2]
			for _, q := range []struct {
				name, kind string
				on         *Node
			}{{"own", "quorum", chosen}, {"other's", "quorum", other}, {"log", "stream", other}, {"gone", "quorum", lost}} {
				ch, size := openChannel(t, q.on), map[string]string{"quorum": "x-quorum-initial-group-size", "stream": "x-initial-cluster-size"}[q.kind]
				must(t, ch.Confirm(false))
				_, err := ch.QueueDeclare(q.name, true, false, false, false, amqp.Table{"x-queue-type": q.kind, size: 1, "x-queue-leader-locator": "client-local"})
				must(t, err)
				publish(ctx, t, ch, q.name, messages)
				_, err = w.QueueLeader(ctx, q.name) // waits until every node knows the queue
				must(t, err)
			}
			if restart {
				must(t, errors.Join(w.Kill(), chosen.Start(), other.Start()))
			} else {
				must(t, errors.Join(lost.Kill(), w.Nodes[3].Kill(), w.Nodes[4].Kill()))
			}
			boot := func(flags ...string) (string, error) {
				args := append([]string{"ctl", "--data", chosen.Dir, "force_standalone_khepri_boot"}, flags...)
				out, err := exec.CommandContext(ctx, w.binary, args...).CombinedOutput()
				return string(out), err
			}
			w.insist(ctx, t, chosen, "'other's' in vhost '/'. Replicas: "+other.Name+" (running)", "force_standalone_khepri_boot", "--force", "--dry-run")
			advice, err := boot()
			if err == nil || strings.Contains(advice, "'own'") || !strings.Contains(advice, "'gone' in vhost '/'. Replicas: "+lost.Name+" (down).\n") {
				t.Fatalf("without --force: %v, %s", err, advice)
			}

			cd := "cd " + t.TempDir() + "\n"
			rescue := runbookCommands(t, "recovery.md", "TestAForcedBootKeepsTheMessagesOfAnotherSurvivor")
			w.insist(ctx, t, other, "Would stop", "force_standalone_khepri_boot", "--force", "--dry-run") // it has noticed the loss too
			w.followRunbook(ctx, t, other, cd+strings.ReplaceAll(rescue, "n4", other.Name))
			w.insist(ctx, t, chosen, "Start it again", "force_standalone_khepri_boot", "--force")
			<-chosen.Exited()
			must(t, chosen.Start())
			must(t, chosen.AwaitReady(ctx))
			w.followRunbook(ctx, t, chosen, cd+"warrenctl backup chosen.backup")
			for _, command := range regexp.MustCompile(`warrenctl restore .*`).FindAllString(advice, -1) {
				w.followRunbook(ctx, t, chosen, cd+command)
			}
			ch := openChannel(t, chosen)
			take(ctx, t, ch, "own", messages)
			take(ctx, t, ch, "other's", messages)
			must(t, ch.Qos(messages, 0, false))
			stream, err := ch.ConsumeWithContext(ctx, "log", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
			must(t, err)
			for got := range messages {
				if _, ok := <-stream; !ok {
					t.Fatalf("the stream has %d of %d messages", got, messages)
				}
			}
		})
	}
}

// If the definitions are corrupt on a majority of nodes, restarting does not help. Copying the definitions from the intact node must
// recover the cluster without data loss.
func TestCorruptMetadataCanBeRepairedByCopyingItFromTheOnlyIntactNode(t *testing.T) {
	t.Parallel()
	const messages = 20
	ctx := guarded(t)
	w := NewForTest(t, Options{})
	if err := w.Start(ctx); err != nil {
		t.Fatal(err)
	}
	ch := openChannel(t, w.Nodes[0])
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	publish(ctx, t, ch, "q", messages)
	if err := w.Stop(ctx); err != nil {
		t.Fatal(err)
	}

	whole, damaged := w.Nodes[0], w.Nodes[1:]
	for _, n := range damaged {
		if err := flip(filepath.Join(n.Dir, "meta", "meta.db")); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		for _, n := range w.Nodes {
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range damaged {
			if _, err := n.Log.Await(ctx, n.mark, "meta group data", "is corrupt"); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Stop(ctx); err != nil {
			t.Fatal(err)
		}
	}

	for _, n := range damaged {
		there := filepath.Join(n.Dir, "meta")
		if err := errors.Join(os.RemoveAll(there), os.RemoveAll(there+".renewed"), os.CopyFS(there, os.DirFS(filepath.Join(whole.Dir, "meta")))); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Start(ctx); err != nil {
		t.Fatal(err)
	}
	ch = openChannel(t, damaged[0])
	take(ctx, t, ch, "q", messages)
	if _, err := ch.QueueDeclare("another", true, false, false, false, nil); err != nil {
		t.Error(err)
	}
}

// flip corrupts a file by flipping one bit.
func flip(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	content[40] ^= 4
	return os.WriteFile(path, content, 0o600)
}

// holds reports whether the node has a replica of a queue.
func (n *Node) holds(ctx context.Context, t *testing.T, queue string) bool {
	t.Helper()
	s, err := n.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	q := s.Queues[slices.IndexFunc(s.Queues, func(q control.Queue) bool { return q.Name == queue })]
	g := s.Groups[slices.IndexFunc(s.Groups, func(g control.Group) bool { return g.ID == q.Group })]
	return slices.Contains(g.Replicas, s.ID)
}

// insist retries a warrenctl command until it succeeds and prints want. Early attempts can fail, because the node needs time to detect that
// its peers are down.
func (w *Warren) insist(ctx context.Context, t *testing.T, n *Node, want string, args ...string) {
	t.Helper()
	tick := time.NewTicker(5 * pollEvery)
	defer tick.Stop()
	for last := ""; ; <-tick.C {
		out, err := exec.CommandContext(ctx, w.binary, append([]string{"ctl", "--data", n.Dir}, args...)...).CombinedOutput()
		if err == nil && strings.Contains(string(out), want) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s kept failing; last output: %s", args[0], last)
		}
		last = fmt.Sprint(string(out), err)
	}
}

func publish(ctx context.Context, t *testing.T, ch *amqp.Channel, queue string, messages int) {
	t.Helper()
	for range messages {
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: []byte("x")})
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := confirm.WaitContext(ctx); !ok || err != nil {
			t.Fatalf("%s: not confirmed: %v", queue, err)
		}
	}
}

// take waits to receive the given number of messages from a queue.
func take(ctx context.Context, t *testing.T, ch *amqp.Channel, queue string, messages int) {
	t.Helper()
	deliveries, err := ch.ConsumeWithContext(ctx, queue, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for got := range messages {
		select {
		case _, ok := <-deliveries:
			if !ok {
				t.Fatalf("%s: the consumer ended after %d of %d messages", queue, got, messages)
			}
		case <-ctx.Done():
			t.Fatalf("%s: received %d of %d messages", queue, got, messages)
		}
	}
}
