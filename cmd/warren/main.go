// Command warren is the broker. `warren server` runs a node, `warren dev` runs a cluster on this
// machine, and `warren ctl` is the same as warrenctl.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/bench"
	"github.com/warrenmq/warren/cmd/buildinfo"
	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/cmd/ctl"
)

// version and commit may be set by the linker. Read them through buildinfo.VersionWithCommit.
var version, commit string

func main() {
	// Never remove the signal handler. A repeated signal during shutdown would otherwise kill the process and change its exit code.
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if program, args, ok := asTool(os.Args); ok {
		tool := ctl.Tool{Program: program, Version: buildinfo.VersionWithCommit(version, commit), In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
		os.Exit(tool.Run(ctx, args))
	}
	root := command()
	if flags, ok := asServer(os.Args); ok {
		root.SetArgs(append([]string{"server"}, config.ServerFlags(flags)...))
	}
	if err := root.ExecuteContext(ctx); err != nil {
		err = withSuggestion(err, root, os.Args[1:])
		fmt.Fprintln(os.Stderr, "warren:", strings.ReplaceAll(err.Error(), "\n", "; ")) // print joined errors on one line
		if errors.Is(err, bench.ErrInterrupted) {
			os.Exit(130) // the shell's exit code for SIGINT
		}
		os.Exit(1)
	}
}

// asServer reports whether the command line runs a node, and returns the server's arguments.
func asServer(args []string) (flags []string, ok bool) {
	switch {
	case filepath.Base(args[0]) == "rabbitmq-server":
		return args[1:], true
	case len(args) > 1 && (args[1] == "server" || args[1] == "rabbitmq-server"):
		return args[2:], true
	}
	return nil, false
}

// asTool reports whether the binary should act as warrenctl. It should if it was invoked under the name of a RabbitMQ tool, as `warren
// ctl`, or directly with a warrenctl command, as in `warren drain`. A tool's name can also be the first argument, because the
// container image's entry point is this binary.
func asTool(args []string) (program string, rest []string, ok bool) {
	name := filepath.Base(args[0])
	switch {
	case ctl.IsProgram(name) || name == "warrenctl":
		return name, args[1:], true
	case len(args) > 1 && (ctl.IsProgram(args[1]) || args[1] == "warrenctl"):
		return args[1], args[2:], true
	case len(args) > 1 && args[1] == "ctl":
		return "warren ctl", args[2:], true
	case len(args) > 1 && ctl.Knows(args[1]):
		return "warren", args[1:], true
	case len(args) > 2 && args[1] == "help" && ctl.Knows(args[2]):
		return "warren", args[1:], true
	}
	return "", nil, false
}

func command() *cobra.Command {
	const summary = "Warren is a clustered message broker for AMQP 0-9-1, AMQP 1.0, streams, MQTT, STOMP and XMPP"
	root := &cobra.Command{
		Use:   "warren",
		Short: summary,
		Long: summary + `.

To inspect or manage a running node, use "warren ctl". Run "warren ctl help" to list its commands.
You can omit "ctl", as in "warren status" or "warren drain".`,
		Version:       buildinfo.VersionWithCommit(version, commit),
		SilenceUsage:  true,
		SilenceErrors: true,

		DisableSuggestions: true, // cobra's suggestions would make the error span several lines; see withSuggestion
	}
	root.AddCommand(serverCommand(), devCommand(), logCommand(), configCommand(), balanceCommand(), benchCommand())
	addHelpTopics(root)
	checkCommandLines(root)
	return root
}
