package ctl

import (
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// attemptCommands returns the commands for authentication attempt statistics.
func attemptCommands() []*command {
	var bySource bool
	return []*command{
		{
			use: "list_node_auth_attempt_stats [--by-source]", alias: "list_node_auth_attempts", section: observability, tools: inDiagnostics,
			short: "Shows the number of login attempts on the node, by protocol",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&bySource, "by-source", false, "group by client address and username (requires the track_auth_attempt_source setting)")
			},
			run: func(c *call, _ []string) error { return c.listAttempts(bySource) },
		},
		{
			use: "reset_node_auth_attempt_metrics", section: observability, tools: inDiagnostics, short: "Resets the node's login attempt counters",
			run: func(c *call, _ []string) error {
				name, err := c.nodeName()
				if err != nil {
					return err
				}
				c.banner("Reset auth attempt metrics on node %s ...", name)
				return c.succeeded(c.node.Delete(c.ctx, control.Path("auth", "attempts", name), ""))
			},
		},
	}
}

func (c *call) listAttempts(bySource bool) error {
	name, err := c.nodeName()
	if err != nil {
		return err
	}
	c.banner("Listing authentication\n attempts for node %q ...", name)
	path, columns := []string{"auth", "attempts", name}, []string{"protocol", "auth_attempts", "auth_attempts_failed", "auth_attempts_succeeded"}
	if bySource {
		path, columns = append(path, "source"), append([]string{"remote_address", "username"}, columns...)
	}
	attempts := []row{}
	if err := c.node.Get(c.ctx, control.Path(path...), &attempts); err != nil {
		return err
	}
	switch {
	case c.formatter == "json":
		return c.printJSON(map[string]any{"result": "ok", "node": name, "attempts": attempts})
	case len(attempts) == 0:
		return c.message("Node " + name + " reported no authentication attempt stats")
	}
	return c.rows(columns, attempts)
}
