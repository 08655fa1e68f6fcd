//go:build system

package cluster

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func testNode(t *testing.T, script string) *Node {
	t.Helper()
	dir := t.TempDir()
	log, err := newLines(filepath.Join(dir, "log"))
	must(t, err)
	n := &Node{Name: "t", Dir: dir, Log: log, argv: []string{"/bin/sh", "-c", script}, env: os.Environ(), readyLine: "up"}
	t.Cleanup(func() {
		if err := errors.Join(n.Kill(), log.close()); err != nil {
			t.Error(err)
		}
	})
	return n
}

// hangLimit is far more than any test or wait in this package takes, even on a slow machine.
const hangLimit = 8 * time.Minute

// guarded returns a context that ends after hangLimit.
func guarded(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangLimit)
	t.Cleanup(cancel)
	return ctx
}

func TestKillAlsoKillsChildProcesses(t *testing.T) {
	n := testNode(t, "sleep 100 & echo up; wait")
	for range 2 { // the second iteration restarts the node
		must(t, n.Start())
		must(t, n.AwaitReady(guarded(t)))
		children := session(n.PID())
		if len(children) != 1 {
			t.Fatalf("children: %v, want one", children)
		}
		if _, err := n.Usage(); err != nil {
			t.Error(err)
		}
		must(t, n.Kill())
		if n.Running() {
			t.Error("runs after Kill")
		}
	}
	if got := len(n.Log.Matching(0, "up")); got != 2 {
		t.Errorf("%d ready lines after two starts", got)
	}
}

func TestExitedNodeIsNotReady(t *testing.T) {
	n := testNode(t, "echo busy port; exit 1")
	must(t, n.Start())
	err := n.AwaitReady(guarded(t))
	if err == nil || !strings.Contains(err.Error(), "busy port") {
		t.Errorf("AwaitReady: %v, want the exited process's log", err)
	}
	if n.ExitCode() != 1 {
		t.Errorf("exit code %d", n.ExitCode())
	}
}

func TestPausedNodeStopsOnRequest(t *testing.T) {
	n := testNode(t, "trap 'echo bye; exit 0' TERM; echo up; while :; do sleep 0.01; done")
	must(t, n.Start())
	must(t, n.AwaitReady(guarded(t)))
	must(t, n.Pause())
	must(t, n.Stop(guarded(t)))
	if got := n.Log.Matching(0, "bye"); len(got) != 1 {
		t.Errorf("log: %q, want one goodbye", n.Log.Tail(5))
	}
}

func TestLongLogLinesAreSplit(t *testing.T) {
	n := testNode(t, "head -c 200000 /dev/zero | tr '\\0' x; echo; echo up")
	must(t, n.Start())
	must(t, n.AwaitReady(guarded(t)))
	for _, l := range n.Log.Since(0) {
		if len(l) > maxLine {
			t.Errorf("a line of %d bytes", len(l))
		}
	}
}

func TestCPUAndMemoryUsageOfAProcessAreMeasured(t *testing.T) {
	cmd := exec.CommandContext(guarded(t), "/bin/sh", "-c", "i=0; while [ $i -lt 300000 ]; do i=$((i+1)); done; echo done; read x")
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	out.Read(make([]byte, 8)) // wait for the counting loop to finish
	u, err := usage(cmd.Process.Pid)
	in.Close()
	cmd.Wait()
	if err != nil || u.CPU < 20*time.Millisecond || u.RSS < 100<<10 {
		t.Errorf("usage %+v, %v", u, err)
	}
}
