package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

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
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if err := settings.Load(config.Machine()); err != nil {
			return err
		}
		if err := settings.Check(); err != nil {
			return err
		}
		log, err := settings.OpenLogs(cmd.OutOrStdout(), cmd.ErrOrStderr())
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, log.Close()) }()
		defer reopenOnHangup(log)()
		for _, w := range settings.Warnings {
			log.Logger().Warn("configuration", "warning", w)
		}
		cfg := settings.Node
		cfg.Version, cfg.Logger, cfg.Log, cfg.ConfigFiles, cfg.MemoryTarget = buildinfo.VersionWithCommit(version, commit), log.Logger(), log, settings.Files, setGCLimit
		cfg.Settings = settings.Effective()
		cfg.World.WallClock = wallClock(cfg.Name)
		calm, end := context.WithCancel(cmd.Context())
		var giving sync.WaitGroup
		giving.Go(func() { releaseIdleMemory(calm) })
		tuneScheduler(calm, &giving, cfg.Logger)
		defer giving.Wait()
		defer end()
		return node.Run(cmd.Context(), cfg)
	}
	return cmd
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
