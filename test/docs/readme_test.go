//go:build system

package docs

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/ports"
)

// usual lists the ports used by `make run`. The STOMP ports are omitted, because `make run` skips them if the port offset is too large.
var usual = []int{1883, 1884, 1885, 5552, 5553, 5554, 5672, 5673, 5674, 7946, 7947, 7948, 7956, 7957, 7958, 15672, 15673, 15674, 15692, 15693, 15694}

// TestReadme follows a new user's steps in the README and in the "Getting started" guide. Both kill a node, so each has its own cluster.
func TestReadme(t *testing.T) {
	if _, err := cluster.Binary(); err != nil { // build before the time limit starts
		t.Fatal(err)
	}
	t.Run("README", func(t *testing.T) {
		// The added command shows that the killed node was the queue's leader.
		commands := strings.Replace(shell(read(t, "../../README.md")), "\nkill ", "\nwarrenctl list_queues name leader\nkill ", 1)
		failover := regexp.MustCompile(`(?s)\nhello\s+node1\s.*cat data/node1/lock.*kill -9.*\nHello, Warren\nStill here\n`)
		if output := follow(t, commands); !failover.MatchString(output) {
			t.Errorf("the README shows no failover of the queue hello from node1:\n%s", output)
		}
	})
	t.Run("Getting started", func(t *testing.T) { checkFailover(t, follow(t, shell(read(t, started)))) })
}

// follow starts `make run` in an empty directory, runs the commands, and sends Ctrl-C. It returns the output of the commands.
func follow(t *testing.T, commands string) string {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	offset, err := ports.Offset(usual...)
	check(t, err)
	folder := t.TempDir()
	bin := programs(t, folder)
	begin := time.Now()
	stop := makeRun(ctx, t, folder, "run", offset)
	t.Logf("make run serves after %.1f s", time.Since(begin).Seconds())
	output := run(ctx, t, folder, bin, moved(commands, offset))
	interrupted := time.Now()
	stop()
	t.Logf("exited %.1f s after Ctrl-C", time.Since(interrupted).Seconds())
	return output
}

// checkFailover checks the output of the guide's commands. The killed node must have been the queue's leader, and the new leader must have
// every message.
func checkFailover(t *testing.T, output string) {
	t.Helper()
	failover := regexp.MustCompile(`(?s)\norders\s+node1\s.*cat data/node1/lock.*kill -9.*\norders\s+node[23]\s.*\none order\nafter the crash\n`)
	if !failover.MatchString(output) {
		t.Errorf("Getting started shows no failover of the queue orders from node1:\n%s", output)
	}
}

// moved adds offset to the port numbers in a program.
func moved(program string, offset int) string {
	return regexp.MustCompile(`(port=|127\.0\.0\.1:)\d+`).ReplaceAllStringFunc(program, func(s string) string {
		at := strings.LastIndexAny(s, "=:") + 1
		port, _ := strconv.Atoi(s[at:])
		return s[:at] + strconv.Itoa(port+offset)
	})
}

// makeRun starts a target such as `make run` with prebuilt binaries and waits until the cluster is ready. The
// returned function simulates Ctrl-C.
func makeRun(ctx context.Context, t *testing.T, folder, target string, offset int) (stop func()) {
	t.Helper()
	root, err := cluster.Root()
	check(t, err)
	cmd := exec.CommandContext(ctx, "make", "-f", filepath.Join(root, "Makefile"), target, "GO=true", fmt.Sprintf("OFFSET=%d", offset))
	cmd.Dir = folder
	// Use a separate process group, as a terminal does. Pdeathsig stops the cluster if the test dies.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	var wrong strings.Builder
	cmd.Stderr = &wrong
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	check(t, err)
	t.Cleanup(func() {
		if cmd.ProcessState == nil { // the test failed before Ctrl-C
			_ = cmd.Cancel()
			_, _ = io.Copy(io.Discard, out)
			_ = cmd.Wait()
		}
	})

	said := bufio.NewReader(out)
	var before strings.Builder
	for !strings.Contains(before.String(), "\nCtrl-C stops the cluster") {
		line, err := said.ReadString('\n')
		before.WriteString(line)
		if err != nil {
			_ = cmd.Wait()
			t.Fatalf("make run ended: %s%s", before.String(), wrong.String())
		}
	}
	return func() {
		check(t, cmd.Cancel())
		after, err := io.ReadAll(said) // returns when the last process has exited
		_ = cmd.Wait()                 // make exits with an error when interrupted
		if err != nil || !strings.Contains(string(after), "stopping\n") || strings.Contains(string(after), "killing it") {
			t.Errorf("after Ctrl-C: %s%s, %v", after, wrong.String(), err)
		}
	}
}
