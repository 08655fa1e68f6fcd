//go:build linux

// Package floor measures the least that one replicated commit costs on this machine. Three processes do only what no broker can avoid: a
// leader receives a message, sends it to two followers over TLS, and responds after all three have written and synced it. There is no
// consensus protocol, no queue and no batching.
package floor

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/test/internal/child"
)

const (
	messageSize = 256
	commitLimit = 30 * time.Second
)

// Cluster is a leader, its two followers, and a client's connection to the leader.
type Cluster struct {
	dir    string
	nodes  []*exec.Cmd
	client net.Conn
}

// Start starts the nodes as copies of the running program, whose main function must call ServeIfNode first.
func Start() (*Cluster, error) {
	dir, err := os.MkdirTemp("", "floor-")
	if err != nil {
		return nil, err
	}
	c := &Cluster{dir: dir}
	if err := c.start(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) start() error {
	var followers []string
	for range 2 {
		addr, err := c.startNode(nil)
		if err != nil {
			return err
		}
		followers = append(followers, addr)
	}
	leader, err := c.startNode(followers)
	if err != nil {
		return err
	}
	if c.client, err = net.Dial("tcp", leader); err != nil {
		return err
	}
	_, err = c.Commit(0) // waits until the nodes are ready
	return err
}

// startNode starts a node and returns its address. The node inherits its listener, so a client can connect at once.
func (c *Cluster) startNode(followers []string) (string, error) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return "", err
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		return "", err
	}
	defer socket.Close()
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	cmd := exec.Command(self)
	log := filepath.Join(c.dir, fmt.Sprint("log", len(c.nodes)))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", logVariable+"="+log, followersVariable+"="+strings.Join(followers, " "))
	cmd.ExtraFiles, cmd.Stderr = []*os.File{socket}, os.Stderr
	cmd.SysProcAttr = child.KillWithParent(&syscall.SysProcAttr{Setsid: true})
	if err := cmd.Start(); err != nil {
		return "", fmt.Errorf("start a node of the floor: %w", err)
	}
	c.nodes = append(c.nodes, cmd)
	return listener.Addr().String(), nil
}

// Commit commits one message after another for the given duration. It returns their number, which is at least 1.
func (c *Cluster) Commit(duration time.Duration) (commits int64, err error) {
	end := time.Now().Add(duration)
	if err := c.client.SetDeadline(end.Add(commitLimit)); err != nil {
		return 0, err
	}
	for message := make([]byte, messageSize); commits == 0 || time.Now().Before(end); commits++ {
		if _, err := c.client.Write(message); err != nil {
			return commits, fmt.Errorf("send a message to the floor: %w", err)
		}
		if _, err := io.ReadFull(c.client, message[:1]); err != nil {
			return commits, fmt.Errorf("wait for a commit of the floor: %w", err)
		}
	}
	return commits, nil
}

// CPU returns the user and system time of all nodes.
func (c *Cluster) CPU() (sum time.Duration, err error) {
	for _, n := range c.nodes {
		var t unix.Timespec
		clock := int32(^n.Process.Pid<<3 | 2) // the ID that clock_getcpuclockid(3) returns on Linux
		if err := unix.ClockGettime(clock, &t); err != nil {
			return 0, fmt.Errorf("read the CPU clock of process %d: %w", n.Process.Pid, err)
		}
		sum += time.Duration(t.Nano())
	}
	return sum, nil
}

// Close kills the nodes and removes their logs.
func (c *Cluster) Close() error {
	var errs []error
	for _, n := range c.nodes {
		errs = append(errs, n.Process.Kill())
		_, err := n.Process.Wait()
		errs = append(errs, err)
	}
	if c.client != nil {
		errs = append(errs, c.client.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(c.dir))...)
}
