package cluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/test/ports"
)

// pollEvery is the shortest interval for polling node status. A long wait polls less often, because each poll costs the nodes CPU time.
const pollEvery = 20 * time.Millisecond

// Options customizes a cluster. The default is three nodes with the server's default settings.
type Options struct {
	Size   int      // number of nodes; default 3
	Secret string   // --secret; "" = none
	Args   []string // extra arguments for every node
	Env    []string // extra environment variables
	Binary string   // the warren executable; defaults to the result of Binary()
	// Protocols turns on STOMP, MQTT, WebSocket and the stream protocol, on free ports.
	Protocols bool
	// Spread turns off packing and balancing, so that each new queue joins the emptiest group, and stays there. It is only for a test that
	// needs its queues in different groups.
	Spread bool
}

// Warren is a cluster of Warren nodes.
type Warren struct {
	Set
	Opts Options

	gossip []string // gossip addresses of all nodes; also every node's seed list
	binary string
}

// New creates a cluster in a temporary directory without starting it.
func New(o Options) (*Warren, error) {
	o.Size = cmp.Or(o.Size, 3)
	bin := o.Binary
	if bin == "" {
		var err error
		if bin, err = Binary(); err != nil {
			return nil, err
		}
	}
	dir, err := os.MkdirTemp("", "warren-")
	if err != nil {
		return nil, fmt.Errorf("folder of the cluster: %w", err)
	}
	w := &Warren{Opts: o, binary: bin}
	w.Dir = dir
	if w.gossip, err = ports.Addresses(o.Size); err != nil {
		return nil, err
	}
	for i := range o.Size {
		n, err := w.node(fmt.Sprintf("n%d", i+1), w.gossip[i], w.gossip)
		if err != nil {
			return nil, err
		}
		w.Nodes = append(w.Nodes, n)
	}
	return w, nil
}

// Run creates and starts a cluster, and waits until every node is ready.
func Run(ctx context.Context, o Options) (*Warren, error) {
	w, err := New(o)
	if err != nil {
		return nil, err
	}
	if err := w.Serve(ctx); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// Serve starts the nodes and waits until all are ready and every group has its preferred leader.
func (w *Warren) Serve(ctx context.Context) error {
	for _, step := range []func(context.Context) error{w.Start, w.AwaitWhole, w.AwaitHome} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// node creates a node that uses the cluster's options and newly allocated ports.
func (w *Warren) node(name, gossip string, seeds []string) (*Node, error) {
	dir := filepath.Join(w.Dir, name)
	for i := 2; exists(dir); i++ { // add a numeric suffix if another node with the same name already uses this directory
		dir = filepath.Join(w.Dir, name+"-"+strconv.Itoa(i))
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("data folder of %s: %w", name, err)
	}
	log, err := newLines(dir + ".log")
	if err != nil {
		return nil, err
	}
	addrs, err := ports.Addresses(4)
	if err != nil {
		return nil, err
	}
	argv := []string{w.binary, "server", "--config", "none", "--name", name, "--data", dir, "--listen", addrs[0],
		"--gossip", gossip, "--peer", addrs[1], "--management", addrs[2], "--metrics", addrs[3], "--seeds", strings.Join(seeds, ","),
		"--expect", strconv.Itoa(w.Opts.Size)}
	if w.Opts.Secret != "" {
		argv = append(argv, "--secret", w.Opts.Secret)
	}
	var protocols Protocols
	var env []string
	if w.Opts.Protocols {
		if protocols, env, err = warrenProtocols(); err != nil {
			return nil, err
		}
	}
	if w.Opts.Spread {
		env = append(env, "WARREN_QUEUES_PER_GROUP=0", "WARREN_BALANCE_QUEUES=false") // earlier releases would refuse the flags
	}
	return &Node{
		Name: name, AMQP: addrs[0], HTTP: addrs[2], Metrics: addrs[3], Protocols: protocols, Dir: dir, Log: log, readyLine: readyLine,
		argv: append(argv, w.Opts.Args...),
		env:  slices.Concat(Environment(), env, w.Opts.Env),
	}, nil
}

// Stranger creates an extra node with the given name, options and seeds. The node is not in w.Nodes, but it is stopped with the cluster.
func (w *Warren) Stranger(name string, o Options, seeds []string) (*Node, error) {
	gossip, err := ports.Address()
	if err != nil {
		return nil, err
	}
	o.Size = cmp.Or(o.Size, w.Opts.Size)
	other := &Warren{Opts: o, binary: w.binary}
	other.Dir = w.Dir
	n, err := other.node(name, gossip, append([]string{gossip}, seeds...))
	if err != nil {
		return nil, err
	}
	w.after = append(w.after, n.Kill, n.Log.close)
	return n, nil
}

// Seeds returns the gossip addresses of the nodes.
func (w *Warren) Seeds() []string { return w.gossip }

// AwaitWhole waits until the cluster is healthy after a start or a fault. All running nodes must consider each other alive and be voters in
// the meta group. Every queue group must have a leader.
func (w *Warren) AwaitWhole(ctx context.Context) error {
	return w.await(ctx, (*Node).outline, func(all []Status) string {
		var ids []string
		for _, s := range all {
			ids = append(ids, s.ID)
		}
		for _, s := range all {
			if why := whole(s, ids); why != "" {
				return s.Name + " " + why
			}
		}
		return ""
	})
}

func whole(s Status, ids []string) string {
	alive := 0
	for _, n := range s.Nodes {
		if n.Alive {
			alive++
		}
	}
	switch {
	case !s.Ready:
		return "is not ready"
	case alive < len(ids):
		return fmt.Sprintf("sees %d of %d nodes alive", alive, len(ids))
	case s.Meta.Leader == "":
		return "knows no leader of the meta group"
	case len(s.Meta.Voters) < min(len(ids), 5):
		return fmt.Sprintf("knows %d voters of the meta group", len(s.Meta.Voters))
	case len(s.Groups) < len(ids):
		return fmt.Sprintf("knows %d queue groups", len(s.Groups))
	}
	for _, g := range s.Groups {
		if g.Leader == "" {
			return fmt.Sprintf("knows no leader of group %d", g.ID)
		}
		if len(g.Replicas) < min(len(ids), 3) {
			return fmt.Sprintf("knows %d replicas of group %d", len(g.Replicas), g.ID)
		}
	}
	return ""
}

// AwaitHome waits until the cluster is healthy (see AwaitWhole) and every group is led by its preferred leader. After that, no automatic
// leadership transfer can disturb the test.
func (w *Warren) AwaitHome(ctx context.Context) error {
	return w.Await(ctx, func(all []Status) string {
		for _, s := range all {
			for _, g := range s.Groups {
				if g.Leader != g.Preferred {
					return fmt.Sprintf("%s sees group %d led by %s, which prefers %s", s.Name, g.ID, g.Leader, g.Preferred)
				}
			}
		}
		return ""
	})
}

// Await polls the status of all running nodes. The callback describes what is still missing, and returns "" to end the wait.
func (w *Warren) Await(ctx context.Context, missing func([]Status) string) error {
	return w.await(ctx, (*Node).Status, missing)
}

func (w *Warren) await(ctx context.Context, ask func(*Node, context.Context) (Status, error), missing func([]Status) string) error {
	began, why := time.Now(), "nothing answered"
	for {
		var all []Status
		var err error
		for _, n := range w.Nodes {
			if !n.Running() || n.paused {
				continue
			}
			s, e := ask(n, ctx)
			if e != nil {
				err = e
				break
			}
			all = append(all, s)
		}
		if err != nil {
			if ctx.Err() == nil {
				why = err.Error()
			}
		} else if why = missing(all); why == "" {
			return nil
		}
		select {
		case <-time.After(min(max(time.Since(began)/20, pollEvery), 10*pollEvery)):
		case <-ctx.Done():
			err := fmt.Errorf("the cluster is not as awaited: %s: %w", why, ctx.Err())
			w.timedOut.Store(&err)
			return err
		}
	}
}

// QueueLeader returns the queue's leader. It waits until all running nodes name the same leader and that leader is running.
func (w *Warren) QueueLeader(ctx context.Context, queue string) (*Node, error) {
	var leader *Node
	err := w.Await(ctx, func(all []Status) string {
		leader = nil
		for _, s := range all {
			n := w.byID(all, queueLeader(s, queue))
			if n == nil || (leader != nil && n != leader) {
				return fmt.Sprintf("leader of queue %q is not agreed", queue)
			}
			leader = n
		}
		return ""
	})
	return leader, err
}

func queueLeader(s Status, queue string) string {
	for _, q := range s.Queues {
		if q.Name == queue {
			return q.Leader
		}
	}
	return ""
}

// byID returns the running node with the given ServerID, or nil.
func (w *Warren) byID(all []Status, id string) *Node {
	for _, s := range all {
		if s.ID != id {
			continue
		}
		for _, n := range w.Nodes {
			if n.Name == s.Name {
				return n
			}
		}
	}
	return nil
}

// Environment returns this process's environment. It removes Warren's variables, so that they do not affect the nodes.
func Environment() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WARREN_") })
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Root returns the main module's directory, even when called from a nested module.
var Root = sync.OnceValues(func() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/warrenmq/warren").Output()
	if err != nil {
		return "", fmt.Errorf("go list -m: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
})

// CopySources copies the source files of the working tree to a directory.
func CopySources(folder string) error {
	root, err := Root()
	if err != nil {
		return err
	}
	cmd := exec.Command("bash", "-o", "pipefail", "-c",
		`git ls-files -z --cached --others --exclude-standard | tar --null --ignore-failed-read -cf - -T - | tar -xf - -C "$0"`, folder)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("copy of the sources: %w\n%s", err, out)
	}
	return nil
}
