//go:build system

package clients

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/child"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	celeryQueue = "celery" // Celery's default
	celeryLimit = 5 * time.Minute
	celeryPoll  = 20 * time.Millisecond
)

// celeryRig runs the application in celery_jobs.py against three nodes. Each task runs until the test finishes it.
type celeryRig struct {
	*cluster.Warren
	t       *testing.T
	tools   *toolbox
	gate    net.Listener
	running []celeryTask // in the order in which they started
	started chan celeryTask

	app       string // the Python module that the workers run
	failsOver bool   // clients know the addresses of all nodes
}

// celeryTask is a task that has started. Closing its connection finishes it.
type celeryTask struct {
	tenant, id string
	conn       net.Conn
}

// startCeleryRig starts a cluster, and gives Celery's queue a policy with the given definition.
func startCeleryRig(ctx context.Context, t *testing.T, definition string) *celeryRig {
	tools, err := newToolbox(t.TempDir())
	check(t, err)
	check(t, tools.check(program{name: "celery", has: python + " -c 'import celery'"}))
	r := &celeryRig{Warren: cluster.RunForTest(ctx, t, cluster.Options{}), t: t, tools: tools, app: "celery_jobs", started: make(chan celeryTask, 100)}
	check(t, r.AwaitHome(ctx))
	url := "http://guest:guest@" + r.Nodes[0].HTTP + "/api/policies/%2F/jobs"
	policy := fmt.Sprintf(`{"pattern": "^%s$", "apply-to": "queues", "definition": %s}`, celeryQueue, definition)
	check(t, wait.Poll(ctx, celeryPoll, func() error { // a new cluster may still be raising its level
		return httpcall.JSON(ctx, http.DefaultClient, http.MethodPut, url, policy, nil)
	}))
	r.gate, err = net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { r.gate.Close() })
	go r.acceptTasks()
	return r
}

// acceptTasks runs until the gate is closed. A task that dies before it has reported is passed on without an ID.
func (r *celeryRig) acceptTasks() {
	for {
		conn, err := r.gate.Accept()
		if err != nil {
			return
		}
		task := celeryTask{conn: conn}
		if _, err := fmt.Fscanln(conn, &task.tenant, &task.id); err != nil {
			task.id = ""
		}
		r.started <- task
	}
}

// awaitStart returns the next task that starts.
func (r *celeryRig) awaitStart(ctx context.Context) (task celeryTask) {
	r.t.Helper()
	select {
	case task = <-r.started:
	case <-ctx.Done():
		r.t.Fatalf("no task started while %d were running", len(r.running))
	}
	if task.id == "" {
		r.t.Fatal("a task did not report its ID")
	}
	r.running = append(r.running, task)
	return task
}

func (r *celeryRig) finishOldest() {
	check(r.t, r.running[0].conn.Close())
	r.running = r.running[1:]
}

func (r *celeryRig) python(ctx context.Context, n *cluster.Node, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, python, append([]string{"-B"}, args...)...)
	cmd.Dir = r.tools.sources
	brokers := "amqp://guest:guest@" + n.AMQP + "//"
	for _, other := range r.Nodes {
		if r.failsOver && other != n {
			brokers += ";amqp://guest:guest@" + other.AMQP + "//"
		}
	}
	cmd.Env = append(os.Environ(), "CELERY_BROKER_URL="+brokers, "GATE="+r.gate.Addr().String())
	cmd.SysProcAttr = child.KillWithParent(&syscall.SysProcAttr{Setpgid: true})
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // a worker's pool too
	return cmd
}

// publish sends tasks with Celery, which also declares the queue.
func (r *celeryRig) publish(ctx context.Context, tenant string, count int) {
	r.t.Helper()
	if out, err := r.python(ctx, r.Nodes[0], "celery_jobs.py", tenant, strconv.Itoa(count)).CombinedOutput(); err != nil {
		r.t.Fatalf("publish tasks: %v\n%s", err, out)
	}
}

// startWorker runs a worker until the test ends. It connects to n.
func (r *celeryRig) startWorker(ctx context.Context, n *cluster.Node, name string, slots, prefetchMultiplier int) {
	ctx, kill := context.WithCancel(ctx)
	cmd := r.python(ctx, n, "-m", "celery", "--app", r.app, "worker", "--hostname", name+"@test", "--loglevel", "INFO",
		"--concurrency", strconv.Itoa(slots), "--prefetch-multiplier", strconv.Itoa(prefetchMultiplier))
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	r.t.Cleanup(func() {
		kill()
		if err := cmd.Wait(); r.t.Failed() {
			r.t.Logf("worker %s (%v):\n%s", name, err, &log)
		}
	})
	check(r.t, cmd.Start())
}

// roles returns the queue's leader and the other nodes, once no leadership transfer is pending.
func (r *celeryRig) roles(ctx context.Context) (leader *cluster.Node, followers []*cluster.Node) {
	check(r.t, r.AwaitHome(ctx))
	leader, err := r.QueueLeader(ctx, celeryQueue)
	check(r.t, err)
	for _, n := range r.Nodes {
		if n != leader {
			followers = append(followers, n)
		}
	}
	return leader, followers
}

func (r *celeryRig) connect(n *cluster.Node) *amqp.Connection {
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP + "/")
	check(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	return conn
}

// awaitQueue waits until the queue has the given numbers of consumers and ready messages. No task may start meanwhile.
func (r *celeryRig) awaitQueue(ctx context.Context, conn *amqp.Connection, consumers, ready int) {
	r.t.Helper()
	check(r.t, wait.Poll(ctx, celeryPoll, func() error {
		if len(r.started) > 0 {
			r.t.Fatalf("another task started while %d were running", len(r.running))
		}
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		defer ch.Close()
		q, err := ch.QueueDeclarePassive(celeryQueue, true, false, false, false, nil)
		if err == nil && (q.Consumers != consumers || q.Messages != ready) {
			return fmt.Errorf("the queue has %d consumers and %d ready messages, want %d and %d", q.Consumers, q.Messages, consumers, ready)
		}
		return err
	}))
}
