package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/internal/plural"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	devAMQP   = 5672
	devGossip = 7946
	devPeer   = 7956
	// devManagement is the first node's port for the HTTP API.
	devManagement = 15672
	// devMetrics is the first node's Prometheus port.
	devMetrics = 15692
	// devMaxOffset is the largest port offset at which a nine-node cluster still has valid port numbers.
	devMaxOffset = 1<<16 - devMetrics - 9
	// devStopTimeout is the time allowed for a graceful shutdown. After it, the node is killed.
	devStopTimeout = 25 * time.Second
	// restartPause is the delay between a node's exit and its restart.
	restartPause = 2 * time.Second
	// devReadyLine ends the output of the start. Do not change its beginning: scripts wait for it to detect that the cluster is ready.
	devReadyLine = "\nCtrl-C stops the cluster; its messages are kept for the next start."
)

// dev is a cluster of processes on this machine.
type dev struct {
	side   string // the cluster's name, if it is one of a pair
	nodes  int
	data   string
	offset int // added to every port
	out    io.Writer
	procs  []*devNode
	ended  chan *devNode

	following atomic.Bool // if set, node warnings are also printed to the terminal
}

type devNode struct {
	index          int
	name, dir, log string
	protocols      []string // the addresses of devProtocols
	cmd            *exec.Cmd
	output         *logTee
	err            error
	done           chan struct{}
	removed        bool // the node has exited because it is no longer a member
}

func devCommand() *cobra.Command {
	d := &dev{}
	var withStandby bool
	var down, up string
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a development cluster on this machine",
		Long: `Run a development cluster on this machine. Each node is a separate process that listens on
localhost. A node that exits is restarted, so you can kill one to try failover.

The first node serves AMQP on port 5672, STOMP on 61613, MQTT on 1883, the stream protocol on 5552,
and the management UI and WebSocket on 15672. Each further node uses the next ports.

With --standby, two clusters run: east, and its warm standby west, whose ports are higher by 100.
They keep their roles when you start them again. From another terminal, --down kills one of them,
and --up starts it again.

The nodes read no configuration file. Use WARREN_* variables, which apply to every node.`,
		Example: `  warren dev
  warren dev --nodes 5 --offset 100
  warren dev --standby
  warren dev --down east`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d.out = cmd.OutOrStdout()
			switch {
			case cmd.Flags().Changed("down"), cmd.Flags().Changed("up"):
				return d.switchSide(cmd.Context(), cmp.Or(down, up), down != "")
			case withStandby:
				return d.runPair(cmd.Context())
			}
			return d.run(cmd.Context())
		},
	}
	cmd.Flags().IntVar(&d.nodes, "nodes", 3, "Number of nodes, from 1 to 9")
	cmd.Flags().StringVar(&d.data, "data", "data", "Directory for the data and logs of all nodes")
	cmd.Flags().IntVar(&d.offset, "offset", 0, "Number to add to every port, if the default ports are in use")
	cmd.Flags().BoolVar(&withStandby, "standby", false, "Run two clusters: a primary and its warm standby")
	cmd.Flags().StringVar(&down, "down", "", "Kill east or west of a running --standby pair, and keep it down")
	cmd.Flags().StringVar(&up, "up", "", "Start east or west again after --down")
	cmd.MarkFlagsMutuallyExclusive("standby", "down", "up")
	return cmd
}

func (d *dev) checkFlags(maxOffset int) error {
	if d.nodes < 1 || d.nodes > 9 {
		return fmt.Errorf("--nodes is %d; use 1 to 9", d.nodes)
	}
	if d.offset < 0 || d.offset > maxOffset {
		return fmt.Errorf("--offset is %d; use 0 to %d", d.offset, maxOffset)
	}
	return nil
}

// run starts the nodes, waits until they are ready, supervises them until ctx ends, and stops them.
func (d *dev) run(ctx context.Context) error {
	if err := d.checkFlags(devMaxOffset); err != nil {
		return err
	}
	lock, err := lockDataDir(d.data, d.address(devManagement))
	if err != nil {
		return err
	}
	defer lock.Close() // runs after the nodes have exited
	defer d.stop()
	if err := d.startAll(); err != nil {
		return err
	}
	if err := d.waitReady(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	if err := d.table(ctx); err != nil {
		return err
	}
	fmt.Fprintln(d.out, devReadyLine)
	return d.follow(ctx)
}

func (d *dev) startAll() error {
	d.ended = make(chan *devNode, d.nodes)
	for i := range d.nodes {
		if err := d.start(i); err != nil {
			return err
		}
	}
	return nil
}

// follow restarts any node that exits, such as a node that the user has killed to try out failover.
func (d *dev) follow(ctx context.Context) error {
	d.following.Store(true)
	ended := make(map[*devNode]time.Time) // exit time of each node, kept until the node is ready again
	tick := time.Tick(200 * time.Millisecond)
	for {
		select {
		case <-ctx.Done():
			fmt.Fprintln(d.out, "stopping")
			return nil
		case <-tick:
			if d.isDown() {
				d.stayDown(ctx)
			}
			for n, since := range ended {
				if n.serves(ctx) {
					fmt.Fprintf(d.out, "%s is ready again, %.1f s after it exited\n", n.name, time.Since(since).Seconds())
					delete(ended, n)
				}
			}
		case n := <-d.ended:
			delete(ended, n)
			if d.noteRemoval(n) {
				continue
			}
			fmt.Fprintf(d.out, "%v; restarting it\n", d.failure(n))
			since := time.Now()
			if !wait.Sleep(ctx, restartPause) {
				continue // to report the stop
			}
			if err := d.start(n.index); err != nil {
				return err
			}
			ended[d.procs[n.index]] = since
		}
	}
}

// noteRemoval reports whether a node that has exited was removed from the cluster. Such a node cannot start again with its data.
func (d *dev) noteRemoval(n *devNode) bool {
	n.removed = n.output.retired || (strings.HasPrefix(n.output.last, "warren: ") && strings.Contains(n.output.last, meta.ErrForgotten.Error()))
	if n.removed {
		fmt.Fprintf(d.out, "%s was removed from the cluster and stays down; to add it again, move %s aside, which holds its old messages, and restart warren dev\n", n.name, n.dir)
	}
	return n.removed
}

// lockDataDir locks the data directory, and records this process's ID and management UI address (page) in the lock file. If the directory
// is already locked, the error names the process that holds the lock.
func lockDataDir(data, page string) (*os.File, error) {
	if err := os.MkdirAll(data, 0o750); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(filepath.Join(data, "lock"), os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, err
	}
	if err := writeLock(lock, data, page); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// writeLock locks the file and records the process ID and the management UI address in it.
func writeLock(lock *os.File, data, page string) error {
	err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		written, err := io.ReadAll(lock)
		pid, at, _ := strings.Cut(strings.TrimSpace(string(written)), " ")
		return errors.Join(fmt.Errorf("process %s is already running a cluster in %s (management UI: http://%s); "+
			"stop it with Ctrl-C, or use a different --data and --offset", pid, data, at), err)
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", data, err)
	}
	if err := lock.Truncate(0); err != nil {
		return err
	}
	_, err = fmt.Fprintln(lock, os.Getpid(), page)
	return err
}

// logTee copies a node's log to its file, and also prints warnings and errors to the terminal.
type logTee struct {
	d    *dev
	name string
	file io.WriteCloser
	rest []byte
	last string // the most recent line

	retired bool // the node has logged the end of its removal
}

func (f *logTee) Write(b []byte) (int, error) {
	f.rest = append(f.rest, b...)
	for {
		line, rest, ok := bytes.Cut(f.rest, []byte("\n"))
		if !ok {
			break
		}
		if f.d.following.Load() && (bytes.Contains(line, []byte("level=WARN")) || bytes.Contains(line, []byte("level=ERROR"))) {
			fmt.Fprintf(f.d.out, "%s: %s\n", f.name, line)
		}
		f.retired = f.retired || bytes.Contains(line, []byte(` msg="this node was removed from the cluster`))
		f.last, f.rest = string(line), rest
	}
	return f.file.Write(b)
}

// address returns the loopback address for a default port plus the offset.
func (d *dev) address(port int) string { return "127.0.0.1:" + strconv.Itoa(port+d.offset) }

// addresses returns each node's address with a prefix. port is the default port of the first node.
func (d *dev) addresses(prefix string, port int) (all []string) {
	for i := range d.nodes {
		all = append(all, prefix+d.address(port+i))
	}
	return all
}

func (d *dev) start(i int) error {
	self, err := os.Executable()
	if err != nil { // on Linux, os.Executable fails without /proc, so fall back to the program name
		self, err = exec.LookPath(os.Args[0])
	}
	if err != nil {
		return err
	}
	n := &devNode{index: i, name: cmp.Or(d.side, "node") + strconv.Itoa(i+1), done: make(chan struct{})}
	n.dir = filepath.Join(d.data, n.name)
	n.log = filepath.Join(d.data, n.name+".log")
	logs, err := os.OpenFile(n.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	n.output = &logTee{d: d, name: n.name, file: logs}
	n.cmd = exec.Command(self, "server", "--config", "none", "--name", n.name, "--data", n.dir,
		"--listen", d.address(devAMQP+i), "--gossip", d.address(devGossip+i), "--peer", d.address(devPeer+i),
		"--management", d.address(devManagement+i), "--metrics", d.address(devMetrics+i), "--expect", strconv.Itoa(d.nodes))
	if d.nodes > 1 { // with seeds, a single node would first search for a cluster
		n.cmd.Args = append(n.cmd.Args, "--seeds", strings.Join(d.addresses("", devGossip), ","))
	}
	n.cmd.Args = append(n.cmd.Args, d.protocolFlags(n)...)
	if d.side != "" {
		n.cmd.Args = append(n.cmd.Args, "--cluster-name", d.side)
	}
	n.cmd.Stdout, n.cmd.Stderr = n.output, n.output
	n.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a separate process group keeps Ctrl-C from reaching the node, so that this process controls the shutdown
	if err := n.cmd.Start(); err != nil {
		return errors.Join(err, logs.Close())
	}
	if i < len(d.procs) {
		d.procs[i] = n
	} else {
		d.procs = append(d.procs, n)
	}
	go func() {
		n.err = errors.Join(n.cmd.Wait(), logs.Close())
		close(n.done)
		d.ended <- n
	}()
	return nil
}

// startingLine says what is being started. For a cluster of a standby pair, it includes the cluster's name.
func (d *dev) startingLine() string {
	what := plural.Count(d.nodes, "node")
	if d.side != "" {
		what += " of cluster " + d.side
	}
	return fmt.Sprintf("starting %s, data in %s", what, d.data)
}

// waitReady waits until every node serves clients, except the nodes that were removed from the cluster.
func (d *dev) waitReady(ctx context.Context) error {
	fmt.Fprintln(d.out, d.startingLine())
	tick := time.Tick(50 * time.Millisecond)
	slow := time.After(20 * time.Second)
	for {
		ready := xslices.Count(d.procs, func(n *devNode) bool { return n.removed || n.serves(ctx) })
		if ready == d.nodes {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case n := <-d.ended:
			if !d.noteRemoval(n) {
				return d.failure(n)
			}
		case <-slow:
			fmt.Fprintf(d.out, "only %d of %d nodes are ready after 20 s; see the logs in %s\n", ready, d.nodes, d.data)
		case <-tick:
		}
	}
}

// serves reports whether the node is ready for clients and knows the leader of every group.
func (n *devNode) serves(ctx context.Context) bool {
	c := control.NewClient(n.dir)
	if self, err := c.Self(ctx); err != nil || self.PID != n.cmd.Process.Pid { // check the PID, because the response may come from another process that uses the same data directory
		return false
	}
	s, err := c.Status(ctx)
	return err == nil && s.Ready && s.Led()
}

// failure returns a one-line reason for a node's exit.
func (d *dev) failure(n *devNode) error {
	if why, ok := strings.CutPrefix(n.output.last, "warren: "); ok {
		return fmt.Errorf("%s exited: %s (log: %s)", n.name, why, n.log)
	}
	if n.err == nil { // a clean exit means that the node received a stop command
		return fmt.Errorf("%s exited (log: %s)", n.name, n.log)
	}
	return fmt.Errorf("%s exited: %w (log: %s)", n.name, n.err, n.log)
}

// table prints the nodes' addresses and roles.
func (d *dev) table(ctx context.Context) error {
	w := tabwriter.NewWriter(d.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nNODE\tAMQP\tMANAGEMENT\tMETRICS\tROLE\tLEADS\tLOG")
	for _, n := range d.procs {
		if n.removed {
			continue
		}
		s, err := control.Get(ctx, n.dir)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "%s\tamqp://guest:guest@%s\thttp://%s\thttp://%s/metrics\t%s\t%d of %d groups\t%s\n",
			n.name, s.AMQP, d.address(devManagement+n.index), d.address(devMetrics+n.index), s.Role(), s.Leads(), len(s.Groups), n.log)
	}
	d.protocolTable(w)
	return w.Flush()
}

// stop stops the nodes and waits for them.
func (d *dev) stop() {
	var stopping sync.WaitGroup
	for _, n := range d.procs {
		stopping.Go(func() {
			if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil {
				return // the process has already exited
			}
			if !wait.Within(devStopTimeout, n.done) {
				fmt.Fprintf(d.out, "%s did not stop in time; killing it\n", n.name)
				if err := n.cmd.Process.Kill(); err == nil {
					<-n.done
				}
			}
		})
	}
	stopping.Wait()
}

// devProtocols lists the optional protocols of a development cluster and their ports on the first node.
var devProtocols = []struct {
	name string
	port int
}{{"STOMP", 61613}, {"MQTT", 1883}, {"stream", 5552}}

// protocolFlags chooses the addresses of a node's optional protocols and returns the corresponding flags. If a port is unavailable,
// protocolFlags prints a warning, and the node serves that protocol only over WebSocket, or not at all.
func (d *dev) protocolFlags(n *devNode) []string {
	flags := []string{"--enabled-plugins", strings.Join([]string{plugins.STOMP, plugins.MQTT, plugins.WebAMQP}, ",")}
	for _, p := range devProtocols {
		address := d.address(p.port + n.index)
		if why := d.unusable(p.port + n.index); why != "" {
			fmt.Fprintf(d.out, "warning: %s has no %s port, because %s; to get one, use a different --offset\n", n.name, p.name, why)
			address = node.Nowhere
		}
		n.protocols = append(n.protocols, address)
		flags = append(flags, "--"+strings.ToLower(p.name)+"-listen", address)
	}
	return flags
}

// unusable checks whether a node can listen on port+d.offset. It returns a description of the problem, or "".
func (d *dev) unusable(port int) string {
	if port+d.offset > math.MaxUint16 {
		return fmt.Sprintf("port %d is out of range", port+d.offset)
	}
	ln, err := net.Listen("tcp", d.address(port))
	if err == nil {
		err = ln.Close()
	}
	if err != nil {
		return fmt.Sprintf("port %d is not available (%v)", port+d.offset, err)
	}
	return ""
}

// protocolTable prints the addresses of the optional protocols.
func (d *dev) protocolTable(w io.Writer) {
	fmt.Fprintln(w, "\nPROTOCOLS\tSTOMP\tMQTT\tSTREAM\tWEBSOCKET")
	for _, n := range d.procs {
		if n.removed {
			continue
		}
		fmt.Fprintf(w, "on %s\t%s\tws://%s/ws/{stomp,mqtt,amqp}\n", n.name, strings.Join(n.protocols, "\t"), d.address(devManagement+n.index))
	}
}
