package ctl

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/cmd/control"
)

func parameterCommands() []*command {
	return append([]*command{
		listParameters(asJSON("value")),
		listing{path: at("global-parameters"), shape: asJSON("value"), banner: bannerFunc("Listing global runtime parameters ...", nil)}.lists(command{
			use: "list_global_parameters [--no-table-headers]", section: parameters, tools: inBoth, short: "Lists the global runtime parameters",
			columns: columns("name value"),
		}),
		{
			use: "set_parameter [--vhost <vhost>] <component_name> <name> <value>", minArgs: 3, maxArgs: 3, section: parameters, tools: inCtl,
			short: "Sets a runtime parameter in a virtual host to a JSON value",
			run: func(c *call, args []string) error {
				c.banner("Setting runtime parameter %q for component %q to \"%s\" in vhost %q ...", args[1], args[0], hideURISecrets(args[2]), c.vhost)
				return c.setParameter(args[2], map[string]any{"component": args[0], "vhost": c.vhost, "name": args[1]}, "parameters", args[0], c.vhost, args[1])
			},
		},
		{
			use: "clear_parameter [--vhost <vhost>] <component_name> <name>", minArgs: 2, maxArgs: 2, section: parameters, tools: inCtl,
			short: "Removes a runtime parameter from a virtual host",
			run: func(c *call, args []string) error {
				c.banner("Clearing runtime parameter %q for component %q on vhost %q ...", args[1], args[0], c.vhost)
				return c.clearParameter("parameters", args[0], c.vhost, args[1])
			},
		},
		{
			use: "set_global_parameter <name> <value>", minArgs: 2, maxArgs: 2, section: parameters, tools: inCtl,
			short: "Sets a global runtime parameter to a JSON value",
			run: func(c *call, args []string) error {
				c.banner("Setting global runtime parameter %q to \"%s\" ...", args[0], hideURISecrets(args[1]))
				return c.setParameter(args[1], map[string]any{"name": args[0]}, "global-parameters", args[0])
			},
		},
		{
			use: "clear_global_parameter <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Removes a global runtime parameter",
			run: func(c *call, args []string) error {
				c.banner("Clearing global runtime parameter %q ...", args[0])
				return c.clearParameter("global-parameters", args[0])
			},
		},
	}, linkCommands()...)
}

func listParameters(shape func(row)) *command {
	return listing{path: at("parameters"), shape: shape, banner: bannerFunc("Listing runtime parameters for vhost %q ...", itsVHost),
		keep: func(c *call, r row) bool { return r["vhost"] == c.vhost }}.lists(command{
		use: "list_parameters [--vhost <vhost>] [--no-table-headers]", section: parameters, tools: inBoth, short: "Lists the runtime parameters in a virtual host",
		columns: columns("component name value"),
	})
}

// valueWithoutSecrets formats a runtime parameter for `warrenctl report`. It hides secrets in URIs, because reports are sent to support.
func valueWithoutSecrets(r row) {
	asJSON("value")(r)
	value, _ := r["value"].(string)
	r["value"] = hideURISecrets(value)
}

func (c *call) setParameter(value string, body map[string]any, path ...string) error {
	if invalid, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(value), new(json.RawMessage))); ok {
		if hideURISecrets(value) != value {
			return &failure{code: exitUnavailable,
				text: fmt.Sprintf("JSON decoding error at byte %d of the value, which is not shown because it may contain a password", invalid.Offset)}
		}
		return &failure{code: exitUnavailable, text: "JSON decoding error: " + value}
	}
	body["value"] = json.RawMessage(value)
	_, err := c.node.Put(c.ctx, control.Path(path...), body)
	if isMissing(err) {
		return noVHost(c.vhost)
	}
	return c.succeeded(err)
}

func (c *call) clearParameter(path ...string) error {
	err := c.node.Delete(c.ctx, control.Path(path...), "")
	if isMissing(err) {
		return &failure{code: exitUnavailable, text: "Parameter does not exist"}
	}
	return c.succeeded(err)
}
