package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/cmd/control"
)

// backgroundFlag marks the process that --detached starts.
const backgroundFlag = "background-process"

// The command waits for the node to start, so that it can report a failure. It does not wait for other nodes, because the same script may
// start them next.
const (
	clusterWait = 3 * time.Second  // after the node has opened its ports and its data directory
	startWait   = 30 * time.Second // in total
	startPoll   = 25 * time.Millisecond
)

// detach starts the node as a background process in a session of its own.
func (s *server) detach(ctx context.Context, settings *config.Settings) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(settings.LogFile()), 0o750); err != nil {
		return fmt.Errorf("log file: %w", err)
	}
	log, err := os.OpenFile(settings.LogFile(), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o640)
	if err != nil {
		return fmt.Errorf("log file: %w", err)
	}
	defer log.Close()
	child := exec.Command(program)
	child.Args = append([]string{"warren", "server", "--" + backgroundFlag}, s.flags...)
	child.Stderr, child.SysProcAttr = log, &syscall.SysProcAttr{Setsid: true} // stderr gets a fatal error or a panic
	if err := child.Start(); err != nil {
		return err
	}
	for _, w := range settings.Warnings {
		fmt.Fprintln(s.stderr, "warning:", w)
	}
	if err := awaitStart(ctx, child, control.NewClient(settings.Node.DataDir)); err != nil {
		return fmt.Errorf("%w (see %s)", errors.Join(err, fatalError(log)), log.Name())
	}
	_, err = fmt.Fprintf(s.stdout, "Node %s runs in the background with PID %d, and logs to %s\n", settings.Node.Name, child.Process.Pid, log.Name())
	return err
}

// awaitStart returns when the node serves clients, or is still starting after the time limits. It fails if the process exits.
func awaitStart(ctx context.Context, child *exec.Cmd, node *control.Client) error {
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = child.Wait() // child.ProcessState has the result
	}()
	waiting, stop := context.WithTimeout(ctx, startWait)
	defer stop()
	var opened time.Time
	for {
		select {
		case <-exited:
			return fmt.Errorf("the node did not start: %v", child.ProcessState)
		case <-waiting.Done():
			if ctx.Err() != nil {
				return errors.Join(errors.New("interrupted; stopping the node"), child.Process.Signal(syscall.SIGTERM))
			}
			return nil
		case <-time.After(startPoll):
		}
		self, err := node.Self(waiting)
		if err != nil || self.PID != child.Process.Pid { // another process may have the data directory
			continue
		}
		if opened.IsZero() {
			opened = time.Now()
		}
		if self.Ready || time.Since(opened) > clusterWait {
			return nil
		}
	}
}

// fatalError returns the error that main has printed at the end of the log file, or nil.
func fatalError(log *os.File) error {
	const tailBytes = 8 << 10
	info, err := log.Stat()
	if err != nil {
		return err
	}
	tail, err := io.ReadAll(io.NewSectionReader(log, max(0, info.Size()-tailBytes), tailBytes))
	lines := strings.Split(strings.TrimSpace(string(tail)), "\n")
	if text, ok := strings.CutPrefix(lines[len(lines)-1], "warren: "); ok {
		return errors.New(text)
	}
	return err
}

// readRepeatable reads a file, unless the background process could not read it again.
func readRepeatable(file string) ([]byte, error) {
	info, err := os.Stat(file)
	if file == "/dev/stdin" || strings.HasPrefix(file, "/dev/fd/") || (err == nil && info.Mode()&os.ModeNamedPipe != 0) {
		return nil, fmt.Errorf("a detached node cannot read %s; use a regular file", file)
	}
	return os.ReadFile(file)
}
