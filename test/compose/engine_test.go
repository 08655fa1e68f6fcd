//go:build long

package compose

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

var required = flag.Bool("engine", false, "fail where no Docker engine can be had, instead of leaving the test out")

const (
	engineLimit = 60 * time.Second // startup timeout for the Docker engine
	askEvery    = 200 * time.Millisecond
)

// engine ensures that a Docker engine is available. If necessary, it starts a private engine with its own directory and socket. The private
// engine stops when the test ends.
func engine(t *testing.T) {
	t.Helper()
	if answers(t.Context()) == nil {
		return
	}
	if err := startEngine(t); err != nil {
		if *required {
			t.Fatal(err)
		}
		t.Skip("no Docker engine is available: ", err)
	}
}

func answers(ctx context.Context) error {
	_, err := output(exec.CommandContext(ctx, "docker", "version", "--format", "{{.Server.Version}}"))
	return err
}

func startEngine(t *testing.T) error {
	program, err := exec.LookPath("dockerd")
	if err != nil {
		return fmt.Errorf("none runs, and none is installed: %w", err)
	}
	dir, err := os.MkdirTemp("", "engine-") // kept short, because socket paths have a length limit
	if err != nil {
		return fmt.Errorf("folder of the engine: %w", err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return fmt.Errorf("log of the engine: %w", err)
	}
	defer log.Close()
	socket := "unix://" + filepath.Join(dir, "sock")
	cmd := exec.Command(program, "--data-root", filepath.Join(dir, "data"), "--exec-root", filepath.Join(dir, "exec"),
		"--pidfile", filepath.Join(dir, "pid"), "--host", socket,
		"--bridge", "none", "--iptables=false", "--ip-forward=false") // leave the host's networking alone; the containers only talk within one network
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // the engine must survive Ctrl-C, so that the test can remove its containers
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start of the engine: %w", err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // ignore the error; the engine's log explains why it exited
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have exited already
		<-ended
	})
	t.Setenv("DOCKER_HOST", socket)
	return awaitEngine(t.Context(), ended, log.Name())
}

// awaitEngine waits for the Docker engine to respond. On failure, the error includes the last lines of the engine's log.
func awaitEngine(ctx context.Context, ended <-chan struct{}, log string) error {
	ctx, cancel := context.WithTimeout(ctx, engineLimit)
	defer cancel()
	tick := time.NewTicker(askEvery)
	defer tick.Stop()
	for answers(ctx) != nil {
		select {
		case <-tick.C:
			continue
		case <-ended:
		case <-ctx.Done():
		}
		written, err := os.ReadFile(log)
		if err != nil {
			return fmt.Errorf("the engine does not answer, nor is there a log: %w", err)
		}
		lines := strings.Split(strings.TrimSpace(string(written)), "\n")
		return fmt.Errorf("dockerd does not work here: %s", lines[len(lines)-1])
	}
	return nil
}

// output runs a command and includes its stderr in any error.
func output(cmd *exec.Cmd) (string, error) {
	var wrong strings.Builder
	cmd.Stderr = &wrong
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, strings.TrimSpace(wrong.String()))
	}
	return strings.TrimSpace(string(out)), nil
}
