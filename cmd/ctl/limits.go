package ctl

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

func vhostLimits() []string { return append([]string{"max-connections", "max-queues"}, quotas()...) }
func userLimits() []string  { return append([]string{"max-connections", "max-channels"}, quotas()...) }
func quotas() []string {
	return []string{"max-publish-rate", "max-publish-byte-rate", "max-stored-bytes"}
}

func limitCommands() []*command {
	return []*command{
		{
			use: "set_vhost_limits [--vhost <vhost>] <definition>", minArgs: 1, maxArgs: 1, section: vhosts, tools: inCtl,
			short: "Sets a virtual host's limits and quotas",
			long: "The definition is a JSON object with the keys max-connections, max-queues, max-publish-rate (messages per second), " +
				"max-publish-byte-rate (bytes per second) and max-stored-bytes. A limit that you omit is cleared.",
			run: func(c *call, args []string) error {
				c.out.banner("Setting vhost limits to \"%s\" for vhost %q ...", args[0], c.vhost)
				return setLimits(c, args[0], "vhost-limits", c.vhost, vhostLimits(), noVHost(c.vhost))
			},
		},
		{
			use: "clear_vhost_limits [--vhost <vhost>]", section: vhosts, tools: inCtl, short: "Clears a virtual host's limits",
			run: func(c *call, _ []string) error {
				c.out.banner("Clearing vhost %q limits ...", c.vhost)
				return clearLimits(c, "vhost-limits", c.vhost, vhostLimits(), noVHost(c.vhost))
			},
		},
		listLimits("list_vhost_limits [--vhost <vhost>] [--global] [--no-table-headers]", "vhost", vhosts),
		{
			use: "set_user_limits <username> <definition>", minArgs: 2, maxArgs: 2, section: users, tools: inCtl,
			short: "Sets a user's limits and quotas",
			long: "The definition is a JSON object with the keys max-connections, max-channels, max-publish-rate (messages per second), " +
				"max-publish-byte-rate (bytes per second) and max-stored-bytes. A limit that you omit keeps its value.",
			run: func(c *call, args []string) error {
				c.out.banner("Setting user limits to \"%s\" for user %q ...", args[1], args[0])
				return setLimits(c, args[1], "user-limits", args[0], nil, noUser(args[0]))
			},
		},
		{
			use: "clear_user_limits <username> <limit_type> | all", minArgs: 2, maxArgs: 2, section: users, tools: inCtl,
			short: "Clears one of a user's limits, or all of them",
			run: func(c *call, args []string) error {
				names := []string{args[1]}
				if args[1] == "all" {
					c.out.banner("Clearing all limits for user %q ...", args[0])
					names = userLimits()
				} else {
					c.out.banner("Clearing %q limit for user %q ...", args[1], args[0])
				}
				return clearLimits(c, "user-limits", args[0], names, noUser(args[0]))
			},
		},
		listLimits("list_user_limits [--user <username>] [--global]", "user", users),
	}
}

// setLimits applies the limits in a JSON document and clears all other limits.
func setLimits(c *call, document, kind, of string, all []string, missing error) error {
	limits, err := parseObject(document)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		if _, err := c.node.Put(c.ctx, control.Path(kind, of, name), map[string]any{"value": limits[name]}); err != nil {
			return orMissing(err, missing)
		}
	}
	all = slices.DeleteFunc(slices.Clone(all), func(name string) bool { return limits[name] != nil })
	return clearLimits(c, kind, of, all, missing)
}

func clearLimits(c *call, kind, of string, names []string, missing error) error {
	for _, name := range names {
		if err := c.node.Delete(c.ctx, control.Path(kind, of, name), ""); err != nil {
			return orMissing(err, missing)
		}
	}
	return c.succeeded(nil)
}

// listLimits returns a command that prints limits as JSON, in the format accepted by setLimits.
func listLimits(use, of string, in section) *command {
	var global bool
	name := "guest"
	return &command{
		use: use, section: in, tools: inBoth, short: "Lists the limits of one " + of + ", or of all " + of + "s with --global",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&global, "global", false, "list the limits of all "+of+"s")
			if of == "user" {
				f.StringVar(&name, "user", name, "user whose limits to list")
			}
		},
		run: func(c *call, _ []string) error {
			path, missing := []string{"vhost-limits", c.vhost}, noVHost(c.vhost)
			if of == "user" {
				path, missing = []string{"user-limits", name}, noUser(name)
			}
			if global {
				c.out.banner("Listing limits for all %ss ...", of)
				path = path[:1]
			} else {
				c.out.banner("Listing limits for %s %q ...", of, path[1])
			}
			var found []struct {
				User, VHost string
				Value       json.RawMessage
			}
			if err := c.node.Get(c.ctx, control.Path(path...), &found); err != nil {
				return orMissing(err, missing)
			}
			if global {
				rows := make([]row, len(found))
				for i, f := range found {
					rows[i] = row{of: f.User + f.VHost, "limits": string(f.Value)}
				}
				return c.out.rows([]string{of, "limits"}, rows)
			}
			if len(found) == 0 && of == "user" {
				return c.out.print("{}", map[string]any{})
			}
			if len(found) == 0 { // Ansible's RabbitMQ module expects an empty line
				return c.out.print("", []any{})
			}
			for _, f := range found {
				if err := c.out.print(string(f.Value), f.Value); err != nil {
					return err
				}
			}
			return nil
		},
	}
}
