package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/ctl"
	"github.com/warrenmq/warren/cmd/internal/suggest"
)

// withSuggestion adds the commands that the user may have meant to the error for an unknown command.
func withSuggestion(err error, root *cobra.Command, args []string) error {
	if len(args) == 0 || err.Error() != fmt.Sprintf("unknown command %q for %q", args[0], root.Name()) {
		return err
	}
	names := []string{"ctl"}
	for _, c := range root.Commands() {
		names = append(names, c.Name())
	}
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
