// Command record runs the steps with Debian's RabbitMQ and saves the output:
//
//	go run ./test/compat/ctl/record test/compat/ctl/testdata
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/ctl"
	"github.com/warrenmq/warren/test/compat/diff"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: record FOLDER")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := record(ctx, os.Args[1])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func record(ctx context.Context, dir string) error {
	list, err := os.ReadFile(filepath.Join(dir, "steps"))
	if err != nil {
		return err
	}
	b, end, err := diff.StartRabbitMQ(ctx)
	if err != nil {
		return err
	}
	var transcript bytes.Buffer
	err = steps(ctx, b, strings.Split(strings.TrimSpace(string(list)), "\n"), &transcript)
	if err = errors.Join(err, end()); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "rabbitmq-3.10"), transcript.Bytes(), 0o644)
}

func steps(ctx context.Context, b *diff.Broker, list []string, transcript *bytes.Buffer) error {
	conn, err := ctl.Prepare(ctx, b.Addrs[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	time.Sleep(time.Second) // wait for RabbitMQ's queue statistics, which are updated with a delay
	for _, line := range list {
		s := ctl.Step{Line: line}
		args := s.Args()
		cmd := exec.CommandContext(ctx, filepath.Join(cluster.RabbitMQTools, args[0]), args[1:]...)
		cmd.Env = b.Ctl
		var out, errs strings.Builder
		cmd.Stdout, cmd.Stderr = &out, &errs
		if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
			return fmt.Errorf("%s: %w", s.Line, err)
		}
		s.Out, s.Err, s.Code = out.String(), errs.String(), cmd.ProcessState.ExitCode()
		s.Settle("r1@localhost")
		if err := s.Write(transcript); err != nil {
			return err
		}
		fmt.Fprintln(os.Stderr, s.Line)
	}
	return nil
}
