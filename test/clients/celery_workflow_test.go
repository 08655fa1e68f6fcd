//go:build system && long

package clients

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

// Tasks that retry, that have an ETA and that are dead-lettered are published all the time. Each node has a worker.
func TestCeleryFinishesEveryConfirmedTaskThroughAMoveAReplayAndAFailover(t *testing.T) {
	_, err := cluster.Binary() // build first, so that the build does not count against the time limit
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), celeryLimit)
	defer cancel()
	w := startWorkflow(ctx, t)
	stopPublishing := w.startPublisher(ctx)
	w.awaitDuplicate(ctx)
	for i, n := range w.Nodes {
		w.startWorker(ctx, n, fmt.Sprint("worker", i), 2, 1)
	}
	w.awaitMore(ctx, "finished plain", "finished flaky", "finished eta", "rejected broken")

	_, followers := w.roles(ctx)
	target, survivor := followers[0], followers[1]
	w.ctl(ctx, survivor, "move_queue", celeryQueue, target.Name)
	w.awaitMore(ctx, "finished plain", "finished flaky", "finished eta", "rejected broken")

	check(t, os.WriteFile(filepath.Join(w.notes, "repaired"), nil, 0o644))
	w.replay(ctx, survivor)
	w.awaitMore(ctx, "finished plain", "finished flaky", "finished eta", "finished broken")

	leader, err := w.QueueLeader(ctx, celeryQueue)
	check(t, err)
	if leader != target {
		t.Fatalf("%s leads the queue, which was moved to %s", leader.Name, target.Name)
	}
	check(t, leader.Kill())
	w.awaitMore(ctx, "finished plain", "finished flaky", "finished eta", "finished broken")
	stopPublishing()

	// A task may have been rejected during the first replay. Celery also rejects a task if it cannot publish the retry.
	check(t, wait.Poll(ctx, 50*celeryPoll, func() error {
		missing := w.unfinished()
		if len(missing) == 0 {
			return nil
		}
		w.replay(ctx, survivor)
		return fmt.Errorf("%d confirmed tasks have not finished: %v", len(missing), missing)
	}))
	for event, ids := range w.events() {
		t.Logf("%s: %d", event, len(ids))
	}
}

// workflow runs the application in celery_workflow.py.
type workflow struct {
	*celeryRig
	notes string // the directory that the test shares with the application
}

func startWorkflow(ctx context.Context, t *testing.T) *workflow {
	w := &workflow{notes: t.TempDir()}
	t.Setenv("NOTES", w.notes)
	check(t, os.WriteFile(filepath.Join(w.notes, "events"), nil, 0o644))
	w.celeryRig = startCeleryRig(ctx, t, `{"max-unacked": 12, "fair-key": "header:tenant", "dead-letter-exchange": "failed"}`)
	w.app, w.failsOver = "celery_workflow", true
	ch, err := w.connect(w.Nodes[0]).Channel()
	check(t, err)
	check(t, ch.ExchangeDeclare("failed", "fanout", true, false, false, false, nil))
	_, err = ch.QueueDeclare("failed", true, false, false, false, nil)
	check(t, err)
	check(t, ch.QueueBind("failed", "", "failed", false, nil))
	return w
}

func (w *workflow) startPublisher(ctx context.Context) (stop func()) {
	cmd := w.python(ctx, w.Nodes[0], w.app+".py")
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	stdin, err := cmd.StdinPipe()
	check(w.t, err)
	check(w.t, cmd.Start())
	stop = func() {
		if cmd.ProcessState != nil {
			return
		}
		check(w.t, stdin.Close())
		if err := cmd.Wait(); err != nil {
			w.t.Errorf("publisher: %v\n%s", err, &log)
		}
	}
	w.t.Cleanup(stop)
	return stop
}

// awaitDuplicate waits until the queue has dropped the copy of the first task, which shows that its jobs are unique.
func (w *workflow) awaitDuplicate(ctx context.Context) {
	check(w.t, wait.Poll(ctx, celeryPoll, func() error {
		var q struct {
			Duplicates int `json:"messages_deduplicated"`
		}
		err := httpcall.JSON(ctx, w.Nodes[0].Control(), http.MethodGet, "http://warren/api/queues/%2F/"+celeryQueue, "", &q)
		if err == nil && q.Duplicates != 1 {
			return fmt.Errorf("the queue has dropped %d duplicates, want 1", q.Duplicates)
		}
		return err
	}))
}

func (w *workflow) ctl(ctx context.Context, n *cluster.Node, args ...string) {
	w.t.Helper()
	binary, err := cluster.Binary()
	check(w.t, err)
	if out, err := exec.CommandContext(ctx, binary, append([]string{"ctl", "--data", n.Dir}, args...)...).CombinedOutput(); err != nil {
		w.t.Fatalf("warrenctl %v: %v\n%s\nunfinished tasks: %v", args, err, out, w.unfinished())
	}
}

func (w *workflow) replay(ctx context.Context, n *cluster.Node) {
	w.t.Helper()
	w.ctl(ctx, n, "requeue_messages", "failed", "--original-address")
}

// events returns the IDs of the tasks by event and kind, such as "finished eta".
func (w *workflow) events() map[string]map[string]bool {
	text, err := os.ReadFile(filepath.Join(w.notes, "events"))
	check(w.t, err)
	events := make(map[string]map[string]bool)
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); strings.HasSuffix(line, "\n") {
			event := words[0] + " " + words[1]
			if events[event] == nil {
				events[event] = make(map[string]bool)
			}
			events[event][words[2]] = true
		}
	}
	return events
}

// awaitMore waits until each event has happened to ten more tasks.
func (w *workflow) awaitMore(ctx context.Context, events ...string) {
	w.t.Helper()
	before := w.events()
	check(w.t, wait.Poll(ctx, celeryPoll, func() error {
		now := w.events()
		for _, event := range events {
			if more := len(now[event]) - len(before[event]); more < 10 {
				return fmt.Errorf("only %d more tasks have reported %q", more, event)
			}
		}
		return nil
	}))
}

// unfinished lists the confirmed tasks that have not finished.
func (w *workflow) unfinished() (tasks []string) {
	events := w.events()
	for event, ids := range events {
		if kind, confirmed := strings.CutPrefix(event, "confirmed "); confirmed {
			for _, id := range slices.Sorted(maps.Keys(ids)) {
				if !events["finished "+kind][id] {
					tasks = append(tasks, kind+" "+id)
				}
			}
		}
	}
	return tasks
}
