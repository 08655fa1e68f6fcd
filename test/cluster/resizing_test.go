//go:build system

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/test/docs"
)

// The test runs the commands of docs/operate/operations.md under load. It grows a cluster from one node to five, and then removes a running
// node and a dead one.
func TestResizingByTheManual(t *testing.T) {
	ctx := guarded(t)
	w := NewForTest(t, Options{Size: 5})
	m := newManual(t, w)
	n1, n4, n5 := w.Nodes[0], w.Nodes[3], w.Nodes[4]
	m.start(ctx, n1, "warren server --name n1 --data /var/lib/warren")
	l := &load{node: n1, confirmed: make(map[string]bool), received: make(map[string]bool)}
	l.declare(t, n1)
	l.start(ctx, t)

	m.follow(ctx, "Growing from one node to three", l, func(string) {})
	for _, n := range w.Nodes[1:3] {
		s, err := n.Status(ctx)
		must(t, err)
		for _, g := range s.Groups {
			if !slices.Contains(g.Target, s.ID) {
				t.Errorf("after growing, group %d has no replica on %s: %v", g.ID, n.Name, g.Target)
			}
		}
	}

	for _, n := range []*Node{n4, n5} {
		m.start(ctx, n, "warren server --name "+n.Name+" --data /var/lib/warren --secret-file /etc/warren/secret --seeds n1:7946 --expect 0")
		m.shell(ctx, n, "until warrenctl check_ready; do sleep 1; done")
	}
	must(t, w.AwaitSettled(ctx))
	l.declare(t, n4)
	l.declare(t, n5)
	l.longestWait()
	m.follow(ctx, "Removing a node", l, func(command string) {
		if strings.HasSuffix(command, n4.Name) {
			must(t, n4.Kill())
		}
	})
	if code := exitOf(ctx, t, n5); code != 0 {
		t.Errorf("the removed node exited with code %d", code)
	}
	must(t, n5.Start()) // as a supervisor would
	if code := exitOf(ctx, t, n5); code == 0 || !strings.Contains(n5.Log.Tail(5), "was removed from the cluster") {
		t.Errorf("the removed node exited with code %d after a restart:\n%s", code, n5.Log.Tail(5))
	}
	must(t, w.Nodes[1].Kill()) // the three remaining nodes tolerate a failure
	l.verify(ctx, t)
}

func exitOf(ctx context.Context, t *testing.T, n *Node) int {
	t.Helper()
	select {
	case <-n.Exited():
	case <-ctx.Done():
		t.Fatalf("%s keeps running", n.Name)
	}
	return n.ExitCode()
}

// manual runs the procedures of the manual on a test cluster, with its paths and ports in place of the usual ones.
type manual struct {
	t     *testing.T
	w     *Warren
	bin   string
	ports map[*Node][]string // the flags that set each node's addresses
}

func newManual(t *testing.T, w *Warren) *manual {
	m := &manual{t: t, w: w, bin: t.TempDir(), ports: make(map[*Node][]string)}
	must(t, os.Symlink(w.binary, filepath.Join(m.bin, "warrenctl")))
	must(t, os.WriteFile(filepath.Join(m.bin, "secret"), []byte("the same on all of the nodes"), 0o600))
	for _, n := range w.Nodes {
		m.ports[n] = n.argv[slices.Index(n.argv, "--listen"):slices.Index(n.argv, "--seeds")]
	}
	return m
}

// follow runs the first code block of a section. A comment "# On n1 and n2" names the machines for the commands below it.
func (m *manual) follow(ctx context.Context, section string, l *load, before func(command string)) {
	page, err := os.ReadFile("../../docs/operate/operations.md")
	must(m.t, err)
	_, text, found := strings.Cut(string(page), "\n## "+section+"\n")
	if !found {
		m.t.Fatalf("the manual has no section %q", section)
	}
	var machines []*Node
	for line := range strings.Lines(docs.Blocks(text)[0].Text) {
		line = strings.TrimSpace(line)
		if names, ok := strings.CutPrefix(line, "# On "); ok {
			machines = slices.DeleteFunc(slices.Clone(m.w.Nodes), func(n *Node) bool { return !slices.Contains(strings.Fields(names), n.Name) })
			continue
		}
		before(line)
		for _, n := range machines {
			began := time.Now()
			if strings.HasPrefix(line, "warren server ") {
				m.start(ctx, n, line)
			} else {
				m.shell(ctx, n, line)
			}
			if line == "warrenctl stop" {
				exitOf(ctx, m.t, n)
			}
			wait, interrupted := l.longestWait()
			m.t.Logf("%s: %.50s took %v; the longest wait of the client was %v", n.Name, line, time.Since(began).Round(time.Millisecond), wait.Round(time.Millisecond))
			restarts := line == "warrenctl stop" || (n == l.node && strings.HasPrefix(line, "warren server "))
			if testtier.Long && !restarts && (wait > 2*time.Second || (interrupted != nil && strings.Contains(line, "remove_node"))) {
				m.t.Errorf("%s: the client of another node waited %v, and its last error was: %v", line, wait, interrupted)
			}
		}
	}
}

func (m *manual) start(ctx context.Context, n *Node, command string) {
	local := strings.NewReplacer("/var/lib/warren", n.Dir, "/etc/warren/secret", filepath.Join(m.bin, "secret"), "n1:7946", m.w.gossip[0], "n2:7946", m.w.gossip[1])
	n.argv = slices.Concat([]string{m.w.binary}, strings.Fields(local.Replace(command))[1:], []string{"--config", "none"}, m.ports[n])
	must(m.t, n.Start())
	must(m.t, n.AwaitReady(ctx))
}

func (m *manual) shell(ctx context.Context, n *Node, command string) {
	sh := exec.CommandContext(ctx, "bash", "-c", command)
	sh.Env = append(Environment(), "WARREN_DATA="+n.Dir, "PATH="+m.bin+":"+os.Getenv("PATH"))
	out, err := sh.CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s on %s: %v\n%s", command, n.Name, err, out)
	}
	m.t.Logf("%s", out)
}

// load is a client of one node that publishes to all queues in turn, and consumes every other message. It reconnects after an error.
type load struct {
	node *Node
	stop func()

	confirmed, received map[string]bool // message bodies; owned by the client until it stops
	sent                int

	mu      sync.Mutex
	queues  []string
	longest time.Duration
	failure error
}

// declare adds a queue for each group that the node leads.
func (l *load) declare(t *testing.T, n *Node) {
	ch := openChannel(t, n)
	for i := range 4 {
		q, err := ch.QueueDeclare(fmt.Sprint(n.Name, ".", i), true, false, false, false, nil)
		must(t, err)
		l.mu.Lock()
		l.queues = append(l.queues, q.Name)
		l.mu.Unlock()
	}
}

// start returns when some messages are confirmed.
func (l *load) start(ctx context.Context, t *testing.T) {
	must(t, l.connect(ctx, func() bool { return l.sent < 100 }))
	running, cancel := context.WithCancel(ctx)
	var client sync.WaitGroup
	client.Go(func() {
		for ; running.Err() == nil; time.Sleep(50 * time.Millisecond) {
			err := l.connect(ctx, func() bool { return running.Err() == nil })
			l.mu.Lock()
			l.failure = err
			l.mu.Unlock()
		}
	})
	l.stop = func() { cancel(); client.Wait() }
	t.Cleanup(l.stop)
}

// connect publishes and consumes on one connection while more reports true.
func (l *load) connect(ctx context.Context, more func() bool) error {
	c, err := amqp.Dial("amqp://guest:guest@" + l.node.AMQP)
	if err != nil {
		return err
	}
	defer c.Close()
	ch, err := c.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	for ; err == nil && more(); time.Sleep(5 * time.Millisecond) {
		l.mu.Lock()
		queue := l.queues[l.sent/2%len(l.queues)]
		l.mu.Unlock()
		began := time.Now()
		err = l.exchange(ctx, ch, queue)
		l.mu.Lock()
		l.longest = max(l.longest, time.Since(began))
		l.mu.Unlock()
	}
	return err
}

func (l *load) exchange(ctx context.Context, ch *amqp.Channel, queue string) error {
	l.sent++
	body := strconv.Itoa(l.sent)
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: []byte(body)})
	if err != nil {
		return err
	}
	if ok, err := confirm.WaitContext(ctx); !ok {
		return errors.Join(errors.New("a message was not confirmed"), err)
	}
	l.confirmed[body] = true
	if l.sent%2 == 0 {
		return nil
	}
	d, ok, err := ch.Get(queue, false)
	if !ok {
		return err
	}
	l.received[string(d.Body)] = true
	return d.Ack(false)
}

// longestWait returns the longest operation and the last error since the previous call.
func (l *load) longestWait() (time.Duration, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest, failure := l.longest, l.failure
	l.longest, l.failure = 0, nil
	return longest, failure
}

// verify stops the client, and checks that every confirmed message has been received or is still in its queue.
func (l *load) verify(ctx context.Context, t *testing.T) {
	l.stop()
	ch := openChannel(t, l.node)
	must(t, ch.Confirm(false))
	for _, queue := range l.queues {
		publish(ctx, t, ch, queue, 1) // marks the end of the queue
		deliveries, err := ch.ConsumeWithContext(ctx, queue, "", true, false, false, false, nil)
		must(t, err)
		for d := range deliveries {
			if string(d.Body) == "x" {
				break
			}
			l.received[string(d.Body)] = true
		}
	}
	for body := range l.confirmed {
		if !l.received[body] {
			t.Errorf("the confirmed message %s is lost", body)
		}
	}
	t.Logf("%d messages were confirmed", len(l.confirmed))
}
