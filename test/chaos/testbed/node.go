package testbed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// Node is one Warren server. Its methods must be called from one goroutine.
type Node struct {
	ID   int
	Disk *Disk
	// These settings apply from the next start.
	Flags     []string
	Secret    string
	OpenFiles int // the limit of open files, or 0 to inherit it

	binary, netns, log string
	advertise          string
	seeds, env         []string
	addressChanges     atomic.Int32
	cgroupName         string
	clocks             cluster.ClockOffsets
	onExit             func(Exit)
	process            *process
}

// Exit describes an abnormal process exit: either an unrequested exit, or a failure or panic during a requested shutdown.
type Exit struct {
	Node     int
	Panicked bool
	Detail   string // the exit status and the most relevant log line
}

type process struct {
	cmd              *exec.Cmd
	killed, stopping atomic.Bool
	done             chan struct{}
}

// Start starts the node unless it is running.
func (n *Node) Start() error {
	if n.Running() {
		return nil
	}
	log, err := os.OpenFile(n.log, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	logStart, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		return errors.Join(err, log.Close())
	}
	cmd := n.command()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = killedWithParent()
	if err := cmd.Start(); err != nil {
		return errors.Join(fmt.Errorf("start n%d: %w", n.ID, err), log.Close())
	}
	p := &process{cmd: cmd, done: make(chan struct{})}
	n.process = p
	go func() {
		defer close(p.done)
		defer log.Close()
		status := cmd.Wait()
		line, panicked := causeOfExit(io.NewSectionReader(log, logStart, 1<<40))
		if requested := p.killed.Load() || (p.stopping.Load() && status == nil); panicked || !requested {
			n.onExit(Exit{Node: n.ID, Panicked: panicked, Detail: fmt.Sprintf("%s: %s", cmd.ProcessState, line)})
		}
	}()
	return nil
}

func (n *Node) command() *exec.Cmd {
	cmd := exec.Command("nsenter", "--net="+n.netns)
	if n.OpenFiles > 0 {
		cmd.Args = append(cmd.Args, "prlimit", fmt.Sprintf("--nofile=%d", n.OpenFiles))
	}
	cmd.Args = append(cmd.Args, n.binary, "server", "--config", "none", "--name", nodeName(n.ID), "--data", n.Disk.DataDir(),
		"--advertise", n.advertise, "--seeds", strings.Join(n.seeds, ","), "--expect", fmt.Sprint(len(n.seeds)),
		"--secret", n.Secret, "--loopback-users", "none")
	cmd.Args = append(cmd.Args, n.Flags...)
	// The C library's resolver could ask a daemon of the host instead of the testbed's name servers.
	cmd.Env = slices.Concat(cluster.Environment(), []string{n.clocks.Env(), "GODEBUG=netdns=go"}, n.env)
	return cmd
}

var panicLine = regexp.MustCompile(`(?m)^(panic: |fatal error: ).*`)

// causeOfExit returns the panic message from a process's log. If there was no panic, it returns the last line.
func causeOfExit(log io.Reader) (line string, panicked bool) {
	text, err := io.ReadAll(log)
	if err != nil {
		return "cannot read the log: " + err.Error(), false
	}
	if found := panicLine.Find(text); found != nil {
		return string(found), true
	}
	lines := strings.TrimSpace(string(text))
	return lines[strings.LastIndexByte(lines, '\n')+1:], false
}

// Running reports whether the process exists, paused or not.
func (n *Node) Running() bool {
	if n.process == nil {
		return false
	}
	select {
	case <-n.process.done:
		return false
	default:
		return true
	}
}

func (n *Node) signal(s syscall.Signal) error {
	if err := n.process.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal n%d: %w", n.ID, err)
	}
	return nil
}

// SetClock sets the node's wall clock to the real time plus offset. The binary must be built with the clockfault tag.
func (n *Node) SetClock(offset time.Duration) error { return n.clocks.Set(nodeName(n.ID), offset) }

// Pause suspends the process.
func (n *Node) Pause() error { return n.signal(syscall.SIGSTOP) }

// Resume continues a paused process.
func (n *Node) Resume() error { return n.signal(syscall.SIGCONT) }

// Kill sends SIGKILL and waits for the exit. The disk must not be frozen.
func (n *Node) Kill() error {
	if !n.Running() {
		return nil
	}
	n.process.killed.Store(true)
	if err := n.signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-n.process.done
	return nil
}

// Stop sends SIGTERM and waits for the exit. It kills a node that takes longer than limit.
func (n *Node) Stop(ctx context.Context, limit time.Duration) error {
	n.process.stopping.Store(true)
	if err := n.signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-n.process.done:
		return nil
	case <-time.After(limit):
		return errors.Join(fmt.Errorf("n%d did not exit within %s of SIGTERM", n.ID, limit), n.Kill())
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
