//go:build system

package cluster

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// growFromOne starts n1 without seeds, and joins the other nodes to it.
func growFromOne(ctx context.Context, t *testing.T) *Warren {
	t.Helper()
	w := NewForTest(t, Options{Secret: "the secret of a grown cluster"})
	for i, n := range w.Nodes {
		at := slices.Index(n.argv, "--seeds")
		n.argv = slices.Delete(n.argv, at, at+4) // removes --seeds and --expect with their values
		if i > 0 {
			n.Use("--seeds", w.gossip[0], "--expect", "0")
		}
	}
	must(t, w.Start(ctx))
	must(t, w.AwaitSettled(ctx))
	return w
}

func TestLostDiskIsReplacedAsDocumented(t *testing.T) {
	t.Parallel()
	replaceLostDisk(t)
}

func replaceLostDisk(t *testing.T) (longestWait time.Duration) {
	ctx := guarded(t)
	w := growFromOne(ctx, t)
	n1 := w.Nodes[0]
	load := w.startRunbookLoad(ctx, t, w.Nodes[1:]...)
	must(t, n1.Kill())
	must(t, n1.Wipe())
	w.followRunbook(ctx, t, n1, runbookCommands(t, "lost-disk.md", "TestLostDiskIsReplacedAsDocumented"))
	longestWait = load.finish(ctx, t, n1)
	for _, n := range w.Nodes {
		if lines := n.Log.Matching(0, "check that all nodes have the same"); len(lines) > 0 {
			t.Errorf("%s blames the secret: %s", n.Name, lines[0])
		}
	}
	return longestWait
}

// n3 starts twice without its volume. The first time, the volume has the only copy of a queue. The second time, an operator gives that copy up.
func TestOnlyAnOperatorGivesUpTheOnlyCopy(t *testing.T) {
	t.Parallel()
	const messages = 5
	ctx := guarded(t)
	w := growFromOne(ctx, t)
	n1, n3 := w.Nodes[0], w.Nodes[2]
	ch := openChannel(t, n3)
	must(t, ch.Confirm(false))
	_, err := ch.QueueDeclare("solo", true, false, false, false, amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 1})
	must(t, err)
	publish(ctx, t, ch, "solo", messages)
	unmount := func() error { return os.Rename(n3.Dir, n3.Dir+".volume") }
	mount := func() error { return errors.Join(os.RemoveAll(n3.Dir), os.Rename(n3.Dir+".volume", n3.Dir)) }
	restart := func(change func() error) {
		must(t, n3.Stop(ctx))
		must(t, change())
		must(t, n3.Start())
		w.insist(ctx, t, n3, "", "check_ready")
	}
	restart(unmount)
	restart(mount)
	must(t, w.AwaitSettled(ctx))
	take(ctx, t, openChannel(t, n1), "solo", messages)

	restart(unmount)
	w.insist(ctx, t, n1, "Queues: 'solo' in vhost '/'. Other running replicas: none", "forget_cluster_node", "--replaced", "--force", "--dry-run", n3.Name)
	w.followRunbook(ctx, t, n1, runbookCommands(t, "lost-disk.md", "TestOnlyAnOperatorGivesUpTheOnlyCopy"))
	must(t, w.AwaitSettled(ctx))
	restart(mount)
	must(t, w.AwaitSettled(ctx))
	if kept, err := filepath.Glob(filepath.Join(n3.Dir, "replaced-*", "log", "*.seg")); err != nil || len(kept) == 0 {
		t.Errorf("the replaced directory's log was not kept: %v", err)
	}
	w.insist(ctx, t, n1, "Nothing was changed", "forget_cluster_node", "--replaced", "--force", n3.Name)

	restart(func() error { return nil })
	w.awaitDoctor(ctx, t, n1, "replaced_data_kept", true)
	kept, err := filepath.Glob(filepath.Join(n3.Dir, "replaced-*"))
	must(t, err)
	must(t, os.Rename(kept[0], n3.Dir+".saved"))
	w.awaitDoctor(ctx, t, n1, "replaced_data_kept", false)
}

// awaitDoctor returns the first report that has a text, or lacks it.
func (w *Warren) awaitDoctor(ctx context.Context, t *testing.T, n *Node, text string, present bool) string {
	t.Helper()
	for poll := time.Tick(pollEvery); ; <-poll {
		doctor := exec.CommandContext(ctx, w.binary, "ctl", "--data", n.Dir, "doctor", "--formatter", "json")
		doctor.Env = Environment()
		out, err := doctor.CombinedOutput()
		if report := string(out); strings.Contains(report, `"verdict"`) && strings.Contains(report, text) == present {
			return report
		}
		if ctx.Err() != nil {
			t.Fatalf("doctor's report should have %q: %t; got %v\n%s", text, present, err, out)
		}
	}
}

func TestAnOrphanIsRecoveredWithTheCommand(t *testing.T) {
	t.Parallel()
	const messages = 5
	ctx := guarded(t)
	w := NewForTest(t, Options{Size: 1})
	n := w.Nodes[0]
	meta, earlier := filepath.Join(n.Dir, "meta"), n.Dir+".meta"
	must(t, w.Start(ctx))
	must(t, w.Stop(ctx))
	must(t, os.CopyFS(earlier, os.DirFS(meta)))
	must(t, w.Start(ctx))
	fillQueue(ctx, t, n, "payroll", messages)
	must(t, w.Stop(ctx))
	must(t, errors.Join(os.RemoveAll(meta), os.Rename(earlier, meta)))
	must(t, w.Start(ctx))

	report := w.awaitDoctor(ctx, t, n, "orphaned_queue", true)
	id := regexp.MustCompile(`recover_orphaned_queue (\d+)`).FindStringSubmatch(report)[1]
	w.insist(ctx, t, n, "Queue 'found' in vhost '/' now has the messages", "recover_orphaned_queue", id, "found", "--vhost", "/")
	take(ctx, t, openChannel(t, n), "found", messages)
	w.awaitDoctor(ctx, t, n, "orphaned_queue", false)
}

// The meta group loses a queue with one replica. That replica's volume is not mounted at the next start, so the cluster cannot know that
// it has messages, and replaces it.
func TestAnUnreportedOrphanIsRecoveredFromAReplacedDirectory(t *testing.T) {
	t.Parallel()
	for name, knownGroup := range map[string]bool{"in a known group": true, "in a lost group": false} {
		t.Run(name, func(t *testing.T) {
			const messages = 5
			ctx := guarded(t)
			w := RunForTest(ctx, t, Options{})
			holder := w.Nodes[0]
			declare := func(queue string) *amqp.Channel {
				ch := openChannel(t, holder)
				must(t, ch.Confirm(false))
				_, err := ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 1})
				must(t, err)
				return ch
			}
			if knownGroup {
				_, err := declare("earlier").QueueDelete("earlier", false, false, false)
				must(t, err)
			}
			must(t, w.Stop(ctx))
			for _, n := range w.Nodes {
				must(t, os.CopyFS(n.Dir+".meta", os.DirFS(filepath.Join(n.Dir, "meta"))))
			}
			must(t, w.Start(ctx))
			must(t, w.AwaitSettled(ctx))
			publish(ctx, t, declare("payroll"), "payroll", messages)
			must(t, w.Stop(ctx))
			for _, n := range w.Nodes {
				meta := filepath.Join(n.Dir, "meta")
				must(t, errors.Join(os.RemoveAll(meta), os.Rename(n.Dir+".meta", meta)))
			}
			must(t, os.Rename(holder.Dir, holder.Dir+".volume"))
			must(t, w.Start(ctx))
			must(t, w.AwaitSettled(ctx))
			must(t, holder.Stop(ctx))
			must(t, errors.Join(os.RemoveAll(holder.Dir), os.Rename(holder.Dir+".volume", holder.Dir)))
			must(t, holder.Start())
			w.awaitDoctor(ctx, t, w.Nodes[1], "replaced_data_kept", true)

			rescue := NewForTest(t, Options{Size: 1})
			n := rescue.Nodes[0]
			kept, err := filepath.Glob(filepath.Join(holder.Dir, "replaced-*"))
			must(t, err)
			must(t, errors.Join(os.RemoveAll(n.Dir), os.CopyFS(n.Dir, os.DirFS(kept[0]))))
			must(t, n.Start())
			rescue.insist(ctx, t, n, "Start it again", "force_standalone_khepri_boot", "--force")
			<-n.Exited()
			must(t, rescue.Start(ctx))
			report := rescue.awaitDoctor(ctx, t, n, "orphaned_queue", true)
			id := regexp.MustCompile(`recover_orphaned_queue (\d+)`).FindStringSubmatch(report)[1]
			rescue.insist(ctx, t, n, "now has the messages", "recover_orphaned_queue", id, "found", "--vhost", "/")
			take(ctx, t, openChannel(t, n), "found", messages)
		})
	}
}

// n1 loses its disk while its peers are down, and accepts messages. The peers then restart, with seeds that do not name n1.
func TestClaimedNodeKeepsItsData(t *testing.T) {
	t.Parallel()
	const messages = 5
	ctx := guarded(t)
	w := growFromOne(ctx, t)
	n1, peers := w.Nodes[0], w.Nodes[1:]
	fill := func(queue string) {
		ch := openChannel(t, n1)
		must(t, ch.Confirm(false))
		_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
		must(t, err)
		publish(ctx, t, ch, queue, messages)
	}
	fill("original")
	for poll := time.Tick(pollEvery); !exists(filepath.Join(peers[1].Dir, "members.json")); <-poll {
		must(t, ctx.Err())
	}
	must(t, w.Stop(ctx))
	must(t, n1.Wipe())
	must(t, n1.Start())
	must(t, n1.AwaitReady(ctx))
	fill("separate")
	for _, n := range peers {
		n.Use("--seeds", w.gossip[1])
		must(t, n.Start())
	}
	for _, restart := range []bool{false, true} {
		if restart {
			must(t, n1.Start())
		}
		_, err := n1.Log.Await(ctx, n1.mark, "it would be a second cluster", "has queues")
		must(t, err)
		<-n1.Exited()
		if n1.ExitCode() == 0 {
			t.Error("the claimed node exited without an error")
		}
	}

	w.followRunbook(ctx, t, n1, runbookCommands(t, "lost-disk.md", "TestClaimedNodeKeepsItsData"))
	w.followRunbook(ctx, t, n1, runbookCommands(t, "lost-disk.md", "TestLostDiskIsReplacedAsDocumented"))
	take(ctx, t, openChannel(t, n1), "original", messages)

	must(t, os.Remove(filepath.Join(n1.Dir+".separate", "claimed")))
	temporary, err := w.Stranger(n1.Name, Options{Size: 1, Args: []string{"--data", n1.Dir + ".separate"}}, nil)
	must(t, err)
	must(t, temporary.Start())
	must(t, temporary.AwaitReady(ctx))
	take(ctx, t, openChannel(t, temporary), "separate", messages)
}

// An empty node that already serves clients rejoins when its peers return. After its removal, it is left alone.
func TestEmptyClusterRejoinsUnlessTheNodeWasRemoved(t *testing.T) {
	t.Parallel()
	ctx := guarded(t)
	w := growFromOne(ctx, t)
	n1, n2, n3 := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	startEmpty := func() {
		must(t, n1.Wipe())
		must(t, n1.Start())
		must(t, n1.AwaitReady(ctx))
	}
	must(t, w.Stop(ctx))
	startEmpty()
	n2.Use("--seeds", w.gossip[0]+","+w.gossip[2])
	must(t, n2.Start())
	must(t, n3.Start())
	must(t, w.AwaitSettled(ctx))

	must(t, n1.Stop(ctx))
	w.insist(ctx, t, n2, "", "forget_cluster_node", n1.Name)
	must(t, w.AwaitSettled(ctx))
	startEmpty()
	_, err := n1.Log.Await(ctx, n1.mark, "belongs to another cluster") // the peers have reached it through their seeds
	must(t, err)
	if s, err := n1.Status(ctx); err != nil || len(s.Nodes) != 1 || len(n1.Log.Matching(n1.mark, "missing a member")) > 0 {
		t.Errorf("the removed node: %+v, %v; want it alone and unclaimed", s.Nodes, err)
	}
}
