package cluster

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"
)

// readyLine is logged when a node is ready. Warren and RabbitMQ use the same text.
const readyLine = "Server startup complete"

// stopLimit guards against a node that never exits after SIGTERM.
const stopLimit = 2 * time.Minute

// Node represents one broker. It remains valid across restarts of the broker process.
type Node struct {
	Name    string
	AMQP    string // host:port
	HTTP    string // HTTP API address; "" for RabbitMQ without the management plugin
	Metrics string // address for metrics and probes; "" for RabbitMQ
	Dir     string // data directory
	Log     *Lines
	Protocols

	argv      []string
	env       []string
	readyLine string

	proc   *process // most recent process; nil before the first start
	mark   int      // number of lines in the node's output when proc started
	paused bool
}

// Start starts the node's process. It does not wait for the node to become ready.
func (n *Node) Start() error {
	if n.Running() {
		return fmt.Errorf("%s is running", n.Name)
	}
	n.mark = n.Log.Mark()
	n.paused = false
	p, err := spawn(n.argv, n.env, "", n.Log)
	if err != nil {
		return fmt.Errorf("%s: %w", n.Name, err)
	}
	n.proc = p
	return nil
}

// Environment returns the node's environment variables.
func (n *Node) Environment() []string { return slices.Clone(n.env) }

// Use adds command-line arguments that apply from the node's next start on. If a flag is repeated, the last value wins.
func (n *Node) Use(args ...string) { n.argv = append(slices.Clip(n.argv), args...) }

// AwaitReady waits until the current process is ready for clients.
func (n *Node) AwaitReady(ctx context.Context) error {
	if n.proc == nil {
		return fmt.Errorf("%s was not started", n.Name)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p := n.proc
	go func() {
		select {
		case <-p.done:
			cancel(fmt.Errorf("the process ended: %v", p.err))
		case <-ctx.Done():
		}
	}()
	if _, err := n.Log.Await(ctx, n.mark, n.readyLine); err != nil {
		return fmt.Errorf("%s is not ready: %w (%v); its log ends with:\n%s", n.Name, err, context.Cause(ctx), n.Log.Tail(15))
	}
	return nil
}

// Running reports whether the process is alive, even if paused.
func (n *Node) Running() bool { return n.proc != nil && n.proc.running() }

// PID returns the ID of the most recent process.
func (n *Node) PID() int { return n.proc.pid() }

// Exited returns a channel that is closed when the most recent process exits.
func (n *Node) Exited() <-chan struct{} { return n.proc.done }

// ExitCode returns the exit code of the node's most recent process. It returns -1 if the process is still running or was killed by a
// signal.
func (n *Node) ExitCode() int {
	if n.Running() {
		return -1
	}
	return n.proc.cmd.ProcessState.ExitCode()
}

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() error {
	if n.proc == nil {
		return nil
	}
	n.paused = false
	if err := n.proc.kill(); err != nil {
		return fmt.Errorf("kill %s: %w", n.Name, err)
	}
	return nil
}

// Stop sends SIGTERM and waits for the process to exit.
func (n *Node) Stop(ctx context.Context) error {
	if !n.Running() {
		return nil
	}
	if n.paused {
		if err := n.Resume(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stopLimit)
	defer cancel()
	if err := n.proc.stop(ctx); err != nil {
		return fmt.Errorf("stop %s: %w", n.Name, err)
	}
	return nil
}

// Pause sends SIGSTOP. The process keeps its sockets open but does not respond.
func (n *Node) Pause() error {
	if err := n.proc.signal(syscall.SIGSTOP); err != nil {
		return fmt.Errorf("pause %s: %w", n.Name, err)
	}
	n.paused = true
	return nil
}

// Resume sends SIGCONT.
func (n *Node) Resume() error {
	if err := n.proc.signal(syscall.SIGCONT); err != nil {
		return fmt.Errorf("resume %s: %w", n.Name, err)
	}
	n.paused = false
	return nil
}

// Usage returns the resource usage of the current process.
func (n *Node) Usage() (Usage, error) {
	if !n.Running() {
		return Usage{}, fmt.Errorf("%s is not running", n.Name)
	}
	u, err := usage(n.proc.pid())
	if err != nil {
		return u, fmt.Errorf("%s: %w", n.Name, err)
	}
	return u, nil
}
