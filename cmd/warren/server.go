package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/buildinfo"
	"github.com/warrenmq/warren/cmd/config"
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
