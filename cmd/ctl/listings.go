package ctl

import (
	"strings"
)

func at(segments ...string) func(*call, []string) []string {
	return func(*call, []string) []string { return segments }
}

func inVHost(segment string) func(*call, []string) []string {
	return func(c *call, _ []string) []string { return []string{segment, c.vhost} }
}

// bannerFunc returns a function that prints a banner. The optional callback supplies the format arguments.
func bannerFunc(format string, of func(*call, []string) []any) func(*call, []string) {
	return func(c *call, args []string) {
		if of == nil {
			c.banner("%s", format)
			return
		}
		c.banner(format, of(c, args)...)
	}
}

func itsVHost(c *call, _ []string) []any   { return []any{c.vhost} }
func itsUser(_ *call, args []string) []any { return []any{args[0]} }
func columns(names string) []string        { return strings.Fields(names) }

// listingCommands returns the commands that list definitions.
func listingCommands() []*command {
	policy := columns("vhost name pattern apply-to definition priority")
	return []*command{
		listing{path: at("vhosts"), defaults: columns("name"), banner: bannerFunc("Listing vhosts ...", nil)}.lists(command{
			use: "list_vhosts [--no-table-headers] [<column> ...]", short: "Lists virtual hosts", section: vhosts, tools: inBoth,
			columns: columns("name description tags default_queue_type protected_from_deletion tracing cluster_state metadata"),
		}),
		listing{path: at("users"), from: map[string]string{"user": "name"}, banner: bannerFunc("Listing users ...", nil)}.lists(command{
			use: "list_users [--no-table-headers]", short: "Lists users and their tags", section: users, tools: inBoth,
			columns: columns("user tags"),
		}),
		listing{path: func(c *call, _ []string) []string { return []string{"vhosts", c.vhost, "permissions"} },
			banner: bannerFunc("Listing permissions for vhost %q ...", itsVHost)}.lists(command{
			use:   "list_permissions [--vhost <vhost>] [--no-table-headers]",
			short: "Lists the permissions of all users in a virtual host", section: access, tools: inBoth,
			columns: columns("user configure write read"),
		}),
		listing{path: func(_ *call, args []string) []string { return []string{"users", args[0], "permissions"} },
			banner: bannerFunc("Listing permissions for user %q ...", itsUser)}.lists(command{
			use: "list_user_permissions [--no-table-headers] <username>", short: "Lists a user's permissions in all virtual hosts", section: access, tools: inBoth,
			minArgs: 1, maxArgs: 1, columns: columns("vhost configure write read"),
		}),
		listing{path: func(c *call, _ []string) []string { return []string{"vhosts", c.vhost, "topic-permissions"} },
			banner: bannerFunc("Listing topic permissions for vhost %q ...", itsVHost)}.lists(command{
			use: "list_topic_permissions [--vhost <vhost>] [--no-table-headers]", short: "Lists the topic permissions in a virtual host", section: access, tools: inBoth,
			columns: columns("user exchange write read"),
		}),
		listing{path: func(_ *call, args []string) []string { return []string{"users", args[0], "topic-permissions"} },
			headless: true, banner: bannerFunc("Listing topic permissions for user %q ...", itsUser)}.lists(command{
			use:   "list_user_topic_permissions [--no-table-headers] <username>",
			short: "Lists a user's topic permissions in all virtual hosts", section: access, tools: inBoth,
			minArgs: 1, maxArgs: 1, columns: columns("vhost exchange write read"),
		}),
		listing{path: inVHost("policies"), shape: asJSON("definition"), banner: bannerFunc("Listing policies for vhost %q ...", itsVHost)}.lists(command{
			use: "list_policies [--vhost <vhost>] [--no-table-headers]", short: "Lists the policies in a virtual host",
			section: policies, tools: inBoth, columns: policy,
		}),
		listing{path: inVHost("operator-policies"), shape: asJSON("definition"),
			banner: bannerFunc("Listing operator policy overrides for vhost %q ...", itsVHost)}.lists(command{
			use:   "list_operator_policies [--vhost <vhost>] [--no-table-headers]",
			short: "Lists the operator policies in a virtual host", section: policies, tools: inBoth, columns: policy,
		}),
		listing{path: inVHost("exchanges"), defaults: columns("name type"), banner: bannerFunc("Listing exchanges for vhost %s ...", itsVHost)}.lists(command{
			use: "list_exchanges [--vhost <vhost>] [--no-table-headers] [<column> ...]", short: "Lists exchanges", section: queues, tools: inBoth,
			columns: columns("name type durable auto_delete internal arguments policy"),
		}),
		listing{
			path: inVHost("bindings"), defaults: columns(bindingColumns), banner: bannerFunc("Listing bindings for vhost %s...", itsVHost),
			from:  map[string]string{"source_name": "source", "destination_name": "destination", "destination_kind": "destination_type"},
			shape: func(r row) { r["source_kind"] = "exchange" },
		}.lists(command{
			use: "list_bindings [--vhost <vhost>] [--no-table-headers] [<column> ...]", short: "Lists bindings", section: queues, tools: inBoth,
			columns: columns(bindingColumns),
		}),
	}
}

const bindingColumns = "source_name source_kind destination_name destination_kind routing_key arguments"

// asJSON returns a function that replaces a column with its JSON encoding.
func asJSON(column string) func(row) {
	return func(r row) {
		if b, err := encode(r[column]); err == nil {
			r[column] = string(b)
		}
	}
}
