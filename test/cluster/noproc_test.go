//go:build system

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/control"
)

// The test imitates macOS, which has no /proc. The long data directory path also exercises the macOS code for long socket paths.
func TestNodeRunsWithoutProc(t *testing.T) {
	t.Parallel()
	const hideProc = "unshare --map-root-user --mount sh -c 'mount -t tmpfs tmpfs /proc && exec \"$@\"' -"
	if out, err := exec.Command("sh", "-c", hideProc+" true").CombinedOutput(); err != nil {
		t.Skipf("cannot create a mount namespace: %v %s", err, out)
	}
	binary, err := Binary()
	must(t, err)
	dir := t.TempDir()
	data, logFile := filepath.Join(dir, strings.Repeat("long", 30)), filepath.Join(dir, "n.log")
	ctx := guarded(t)
	server := exec.CommandContext(ctx, "sh", "-c", fmt.Sprintf(`exec %s "$@"`, hideProc), "-", binary, "server", "--config", "none",
		"--name", "n", "--data", data, "--log-file", logFile, "--log-console", "false", "--listen", "127.0.0.1:0",
		"--gossip", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--management", "none", "--metrics", "none")
	server.Stderr = t.Output()
	must(t, server.Start())
	exited := make(chan error, 1)
	go func() { exited <- server.Wait() }()

	client := control.NewClient(data)
	var node struct {
		Used     uint64 `json:"mem_used"`
		Limit    uint64 `json:"mem_limit"`
		DiskFree uint64 `json:"disk_free"`
	}
	for {
		if s, err := client.Status(ctx); err == nil && s.Ready && client.Get(ctx, control.Path("nodes", "n"), &node) == nil && node.Used > 0 {
			break
		}
		select {
		case err := <-exited:
			t.Fatalf("the node exited before it was ready: %v", err)
		case <-time.After(50 * time.Millisecond):
		}
	}
	if node.Limit <= node.Used || node.DiskFree == 0 {
		t.Errorf("memory and disk are not measured: %+v", node)
	}
	for _, args := range [][]string{{"declare_queue", "q"}, {"publish", "q", "hello"}, {"-s", "list_messages", "q", "payload"}} {
		out, err := exec.CommandContext(ctx, binary, append([]string{"ctl", "--data", data}, args...)...).CombinedOutput()
		if err != nil || (args[0] == "-s" && string(out) != "hello\n") {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
	if err := server.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	if err := <-exited; err != nil {
		t.Error(err)
	}
	if text, err := os.ReadFile(logFile); err != nil || !strings.Contains(string(text), "/proc is not readable") {
		t.Errorf("no warning in the log: %v\n%s", err, text)
	}
}
