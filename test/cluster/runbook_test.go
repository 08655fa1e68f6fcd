//go:build system

package cluster

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/docs"
)

// runbookCommands returns the code block of a page in docs/operate that names the given test.
func runbookCommands(t *testing.T, page, test string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../docs/operate", page))
	must(t, err)
	for _, block := range docs.Blocks(string(text)) {
		if block.ShownBy == test {
			return block.Text
		}
	}
	t.Fatalf("%s has no block that is shown by %s", page, test)
	return ""
}

// configDir is the node's stand-in for /etc/warren.
func (n *Node) configDir() string { return n.Dir + ".etc" }

// followRunbook runs commands from the manual as if on the node's machine. Their systemctl starts and stops the node's process.
func (w *Warren) followRunbook(ctx context.Context, t *testing.T, n *Node, commands string) {
	t.Helper()
	const prelude = `warrenctl() { "$BINARY" ctl "$@" >&2 </dev/null; }; systemctl() { echo "$1"; read -r; }` + "\n"
	paths := strings.NewReplacer("/etc/warren", n.configDir(), "/var/lib/warren", n.Dir)
	shell := exec.CommandContext(ctx, "bash", "-ec", prelude+paths.Replace(commands))
	var output strings.Builder
	shell.Env, shell.Stderr, shell.WaitDelay = append(Environment(), "BINARY="+w.binary, "WARREN_DATA="+n.Dir), &output, time.Second
	done, err := shell.StdinPipe()
	must(t, err)
	actions, err := shell.StdoutPipe()
	must(t, err)
	must(t, shell.Start())
	for action := bufio.NewScanner(actions); action.Scan(); {
		if action.Text() != "start" {
			must(t, n.Stop(ctx))
		}
		if action.Text() != "stop" {
			must(t, n.Start())
		}
		_, err := fmt.Fprintln(done)
		must(t, err)
	}
	if err := shell.Wait(); err != nil {
		t.Fatalf("on %s:\n%s\n%v\n%s", n.Name, commands, err, &output)
	}
}

// runbookLoad publishes numbered messages through each given node, to a queue that was declared through that node and to those of the others.
type runbookLoad struct {
	queues   []string
	operated atomic.Pointer[Node] // the node under maintenance, whose own clients may wait
	stop     context.CancelFunc
	running  sync.WaitGroup
	last     atomic.Int64 // the number of the latest message

	mu        sync.Mutex
	confirmed map[string]bool
	longest   time.Duration
}

// startRunbookLoad declares a queue through every node, and starts a publisher on each of the given nodes.
func (w *Warren) startRunbookLoad(ctx context.Context, t *testing.T, through ...*Node) *runbookLoad {
	t.Helper()
	l := &runbookLoad{confirmed: make(map[string]bool)}
	for _, n := range w.Nodes {
		q, err := openChannel(t, n).QueueDeclare("load-"+n.Name, true, false, false, false, nil)
		must(t, err)
		l.queues = append(l.queues, q.Name)
	}
	ctx, l.stop = context.WithCancel(ctx)
	t.Cleanup(func() { l.stop(); l.running.Wait() })
	for _, n := range through {
		l.running.Go(func() {
			for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
				l.publishUntilDisconnected(ctx, n, pace)
			}
		})
	}
	l.awaitProgress(ctx, t)
	return l
}

func (l *runbookLoad) publishUntilDisconnected(ctx context.Context, n *Node, pace <-chan time.Time) {
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	if err != nil {
		return
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	for ; ctx.Err() == nil; <-pace {
		number, began, exempt := l.last.Add(1), time.Now(), l.operated.Load() == n
		body := strconv.FormatInt(number, 10)
		confirm, err := ch.PublishWithDeferredConfirm("", l.queues[int(number)%len(l.queues)], false, false, amqp.Publishing{Body: []byte(body)})
		if err != nil {
			return
		}
		stored, _ := confirm.WaitContext(ctx)
		l.mu.Lock()
		if stored {
			l.confirmed[body] = true
		}
		if !exempt && l.operated.Load() != n {
			l.longest = max(l.longest, time.Since(began))
		}
		l.mu.Unlock()
	}
}

// awaitProgress waits for some more confirms.
func (l *runbookLoad) awaitProgress(ctx context.Context, t *testing.T) {
	t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.confirmed)
	}
	for want, poll := count()+10, time.Tick(pollEvery); count() < want; <-poll {
		must(t, ctx.Err())
	}
}

// finish stops the load, and checks through n that every confirmed message is stored. It returns the longest wait for a confirm.
func (l *runbookLoad) finish(ctx context.Context, t *testing.T, n *Node) time.Duration {
	t.Helper()
	l.awaitProgress(ctx, t)
	l.stop()
	l.running.Wait()
	total, ch := len(l.confirmed), openChannel(t, n)
	must(t, ch.Confirm(false))
	for _, queue := range l.queues {
		publish(ctx, t, ch, queue, 1) // its body, "x", marks the end
		deliveries, err := ch.ConsumeWithContext(ctx, queue, "", true, false, false, false, nil)
		must(t, err)
		for d := range deliveries {
			if string(d.Body) == "x" {
				break
			}
			delete(l.confirmed, string(d.Body))
		}
	}
	if len(l.confirmed) > 0 {
		t.Errorf("%d of %d confirmed messages are lost", len(l.confirmed), total)
	}
	t.Logf("%d messages confirmed; the longest wait of a client on another node was %v", total, l.longest)
	return l.longest
}
