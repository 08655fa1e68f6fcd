// Command warrenctl inspects and manages a running node and its cluster. If invoked through a symlink with the name of a RabbitMQ tool, it
// acts as that tool.
package main

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/warrenmq/warren/cmd/buildinfo"
	"github.com/warrenmq/warren/cmd/ctl"
)

// version and commit may be set by the linker. Read them through buildinfo.VersionWithCommit.
var version, commit string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	tool := ctl.Tool{Program: strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"),
		Version: buildinfo.VersionWithCommit(version, commit), In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
	code := tool.Run(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}
