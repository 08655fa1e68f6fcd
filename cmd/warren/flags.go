package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/ctl"
	"github.com/warrenmq/warren/cmd/internal/cmdline"
	"github.com/warrenmq/warren/cmd/internal/suggest"
	"github.com/warrenmq/warren/internal/xslices"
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

// withSuggestion adds the commands that the user may have meant to the error for an unknown command.
func withSuggestion(err error, root *cobra.Command, args []string) error {
	if len(args) == 0 || err.Error() != fmt.Sprintf("unknown command %q for %q", args[0], root.Name()) {
		return err
	}
	names := append([]string{"ctl"}, xslices.Map(root.Commands(), (*cobra.Command).Name)...)
	like := suggest.Similar(args[0], names)
	switch strings.ToLower(args[0]) {
	case "start", "run", "up", "daemon":
		like = []string{"server", "dev"}
	}
	if len(like) == 0 {
		like = ctl.Suggest(args)
	}
	if len(like) == 0 {
		return fmt.Errorf("%w; run 'warren help' or 'warren ctl help' to list the commands", err)
	}
	return fmt.Errorf("%w; did you mean %s?", err, suggest.Quote(like))
}
