package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/buildinfo"
	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/cmd/node"
)

func serverCommand() *cobra.Command {
	settings := config.New()
	cmd := &cobra.Command{
		Use:     "server",
		Aliases: []string{"rabbitmq-server"}, // the command used by RabbitMQ's container image
		Short:   "Run a node",
		Args:    cobra.NoArgs,
	}
	settings.Flags(cmd.Flags())
	setHelp(cmd, serverHelp+topicList())
	detached := cmd.Flags().Bool("detached", false, "Run in the background")
	background := cmd.Flags().Bool(backgroundFlag, false, "Log as the background process of --detached")
	cmd.Flags().Lookup("detached").Hidden, cmd.Flags().Lookup(backgroundFlag).Hidden = true, true // they are not settings
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		s := server{stdout: cmd.OutOrStdout(), stderr: cmd.ErrOrStderr(), background: *detached || *background}
		cmd.Flags().Visit(func(f *pflag.Flag) {
			if f.Name != "detached" && f.Name != backgroundFlag {
				s.flags = append(s.flags, "--"+f.Name+"="+f.Value.String())
			}
		})
		if err := s.load(settings); err != nil {
			return err
		}
		if err := settings.Check(); err != nil {
			return err
		}
		if *detached {
			return s.detach(cmd.Context(), settings)
		}
		cmd.Root().ResetCommands() // frees the other commands, whose flags take about 1 MB
		return s.serve(cmd.Context(), settings)
	}
	return cmd
}

// server is the process that runs a node.
type server struct {
	flags          []string // the flags that set settings
	background     bool     // whether the process has no console
	stdout, stderr io.Writer
}

func (s *server) load(settings *config.Settings) error {
	from := config.Machine()
	if s.background {
		from.Read = readRepeatable
	}
	err := settings.Load(from)
	if err == nil && s.background {
		settings.LogToFile()
	}
	return err
}

// run runs a node with one configuration. It calls ready when the node has started.
func (s *server) run(ctx context.Context, settings *config.Settings, reload node.Reload, ready func(*node.Node)) (err error) {
	log, err := settings.OpenLogs(s.stdout, s.stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	defer reopenOnHangup(log)()
	for _, w := range settings.Warnings {
		log.Logger().Warn("configuration", "warning", w)
	}
	if reload.Failure != "" {
		log.Logger().Error("cannot start with the changed configuration; using the previous one, in maintenance mode", "error", reload.Failure)
	}
	cfg := settings.Node
	cfg.Version, cfg.Logger, cfg.Log, cfg.ConfigFiles, cfg.MemoryTarget = buildinfo.VersionWithCommit(version, commit), log.Logger(), log, settings.Files, setGCLimit
	cfg.Settings, cfg.Reload = settings.Effective(), reload
	cfg.World.WallClock, cfg.World.Ready = wallClock(cfg.Name), ready
	calm, end := context.WithCancel(ctx)
	var giving sync.WaitGroup
	giving.Go(func() { releaseIdleMemory(calm) })
	tuneScheduler(calm, &giving, cfg.Logger)
	defer giving.Wait()
	defer end()
	return node.Run(ctx, cfg)
}

// reopenOnHangup reopens the log file on every SIGHUP until stop is called. Log rotation tools send this signal.
func reopenOnHangup(log *logs.Logs) (stop func()) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range hangups {
			if err := log.Reopen(); err != nil {
				log.Logger().Error("cannot reopen the log file; still writing to the old file", "error", err)
			}
		}
	}()
	return func() {
		signal.Stop(hangups)
		close(hangups)
		<-done
	}
}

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
