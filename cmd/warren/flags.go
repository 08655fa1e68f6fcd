package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/internal/cmdline"
)

// checkCommandLines makes cmd and its subcommands reject empty arguments, empty flags and repeated flags.
func checkCommandLines(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		checkCommandLines(sub)
	}
	cmdline.Watch(cmd.Flags())
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if i := slices.Index(args, ""); i >= 0 {
			return fmt.Errorf("argument %d must not be empty", i+1)
		}
		if takesSettings(cmd) {
			return nil
		}
		return cmdline.Check(cmd.Flags(), "cacert", "cert", "key")
	}
}

// takesSettings reports whether cmd's flags are node settings. Repeating such a flag causes only a warning (see package config), because
// existing start scripts override settings by appending flags and must keep working after an upgrade.
func takesSettings(cmd *cobra.Command) bool { return cmd.Flags().Lookup("config") != nil }
