package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/config"
)

// configCommand explains settings without a running node.
func configCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Check and show what a node is told"}
	cmd.AddCommand(configCheck(), configShow(), &cobra.Command{
		Use:    "reference",
		Short:  "Write the table of all settings in Markdown",
		Args:   cobra.NoArgs,
		Hidden: true,
		RunE:   func(cmd *cobra.Command, _ []string) error { return config.Reference(cmd.OutOrStdout()) },
	})
	return cmd
}

var errSettings = errors.New("these settings are refused")

func configCheck() *cobra.Command {
	settings := config.New()
	cmd := &cobra.Command{
		Use:   "check [FILE|FOLDER]...",
		Short: "Say what is wrong with the settings, in these files or in those that a node would read; exit code 1 if something is",
	}
	settings.Flags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, files []string) error {
		if len(files) > 0 {
			if err := cmd.Flags().Set("config", strings.Join(files, ",")); err != nil {
				return err
			}
		}
		err := settings.Load(config.Machine())
		if err == nil {
			err = settings.Check()
		}
		out := cmd.OutOrStdout()
		for _, w := range settings.Warnings {
			fmt.Fprintln(out, "warning:", w)
		}
		if err != nil {
			fmt.Fprintln(out, "error:", strings.ReplaceAll(err.Error(), "\n", "\nerror: "))
			return errSettings
		}
		_, err = fmt.Fprintln(out, "in order:", cmp.Or(strings.Join(settings.Files, ", "), "no files"))
		return err
	}
	return cmd
}

func configShow() *cobra.Command {
	settings := config.New()
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Show the value of each setting, with the flags of server, and where it comes from",
		Args:  cobra.NoArgs,
	}
	settings.Flags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := settings.Load(config.Machine()); err != nil {
			return err
		}
		for _, w := range settings.Warnings {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
		}
		return settings.Show(cmd.OutOrStdout())
	}
	return cmd
}
