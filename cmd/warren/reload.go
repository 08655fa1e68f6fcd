package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
)

// configuration is a loaded and validated set of settings.
type configuration struct {
	*config.Settings
	digest string // taken at load time, because it covers the content of files
}

// serve runs the node, and runs it again whenever start_app finds a changed configuration. If the node cannot start with that
// configuration, for example because a port is in use, serve goes back to the previous one.
func (s *server) serve(ctx context.Context, settings *config.Settings) error {
	hangups := make(chan os.Signal, 1) // SIGHUP must not kill the process between two runs
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	current := &configuration{settings, settings.Digest()}
	var previous *configuration // set until the node has started with a changed configuration
	failure := ""
	for {
		running := current
		var next atomic.Pointer[configuration]
		reload := node.Reload{Trial: previous != nil, Failure: failure, Reread: func() (control.Reload, error) {
			read, err := s.reread(running)
			if err != nil {
				return control.Reload{}, err
			}
			next.Store(read)
			added := slices.DeleteFunc(slices.Clone(read.Warnings), func(w string) bool { return slices.Contains(running.Warnings, w) })
			return control.Reload{Restarting: read.digest != running.digest, Warnings: added}, nil
		}}
		switch err := s.run(ctx, current.Settings, reload, func(*node.Node) { previous = nil }); {
		case errors.Is(err, node.ErrReload):
			previous, current, failure = current, next.Load(), ""
		case err != nil && previous != nil && ctx.Err() == nil:
			previous, current, failure = nil, previous, err.Error()
		default:
			return err
		}
	}
}

// reread loads the configuration again, with the flags and the environment of this process.
func (s *server) reread(running *configuration) (*configuration, error) {
	settings := config.New()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	settings.Flags(flags)
	if err := flags.Parse(s.flags); err != nil {
		return nil, err
	}
	if err := s.load(settings); err != nil {
		return nil, err
	}
	invalid := settings.Check() // before the digest, because Check can drop Erlang arguments
	read := &configuration{settings, settings.Digest()}
	switch {
	case read.digest == running.digest:
		return running, nil
	case invalid != nil:
		return nil, invalid
	case settings.Node.Name != running.Node.Name || settings.Node.DataDir != running.Node.DataDir:
		return nil, errors.New("the node name and the data directory cannot change while the process runs")
	case settings.Node.Secret == "" && running.Node.Secret != "": // for example, the secret came from a pipe, which can be read only once
		return nil, errors.New("the cluster secret is now empty, so the node would lose its peers; to remove the secret, restart the process")
	}
	// An error in a plugin's settings does not stop a node at startup, so only a new error counts.
	if err := settings.PluginErrorsSince(running.Settings); err != nil {
		return nil, fmt.Errorf("plugins: %w", err)
	}
	return read, nil
}
