package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/config"
)

// configCommand checks and prints settings without a running node.
func configCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Validate or print the configuration"}
	cmd.AddCommand(configCheck(), configShow(), &cobra.Command{
		Use:    "reference",
		Short:  "Print the settings reference in Markdown",
		Args:   cobra.NoArgs,
		Hidden: true,
		RunE:   func(cmd *cobra.Command, _ []string) error { return config.Reference(cmd.OutOrStdout()) },
	})
	return cmd
}

var errSettings = errors.New("the configuration is invalid")

func configCheck() *cobra.Command {
	settings := config.New()
	cmd := &cobra.Command{
		Use:   "check [FILE|DIRECTORY]...",
		Short: "Validate the configuration without starting a node",
	}
	settings.Flags(cmd.Flags())
	setHelp(cmd, configCheckHelp)
	cmd.RunE = func(cmd *cobra.Command, files []string) error {
		if len(files) > 0 {
			if err := cmd.Flags().Set("config", strings.Join(files, ",")); err != nil {
				return err
			}
		}
		err := settings.Load(config.Machine())
		if err == nil {
			err = errors.Join(settings.Check(), settings.CheckPlugins())
		}
		if err == nil {
			err = settings.Node.CheckObjectStore(cmd.Context())
		}
		if err == nil {
			settings.Warnings = append(settings.Warnings, settings.Node.ObjectStoreWarnings(cmd.Context())...)
		}
		out := cmd.OutOrStdout()
		for _, w := range settings.Warnings {
			fmt.Fprintln(out, "warning:", w)
		}
		if err != nil {
			fmt.Fprintln(out, "error:", strings.ReplaceAll(err.Error(), "\n", "\nerror: "))
			return errSettings
		}
		if url := settings.Node.ObjectStore.URL; url != "" {
			fmt.Fprintln(out, "object store works:", url)
		}
		_, err = fmt.Fprintln(out, "configuration is valid:", cmp.Or(strings.Join(settings.Files, ", "), "no configuration files found"))
		return err
	}
	return cmd
}

func configShow() *cobra.Command {
	settings := config.New()
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Print the effective value of each setting and its source",
		Args:  cobra.NoArgs,
	}
	settings.Flags(cmd.Flags())
	setHelp(cmd, configShowHelp)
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
