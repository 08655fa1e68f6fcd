package ctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/cmd/control"
)

// parseObject reads a JSON object from the command line.
func parseObject(text string) (map[string]json.RawMessage, error) {
	var object map[string]json.RawMessage
	if err := json.Unmarshal([]byte(text), &object); err != nil || object == nil {
		return nil, &failure{code: exitUnavailable, text: "JSON decoding error: " + text}
	}
	return object, nil
}

func policyCommands() []*command {
	fields := columns("vhost name pattern apply-to definition priority")
	return []*command{
		listing{path: inVHost("policies"), shape: asJSON("definition"), banner: bannerFunc("Listing policies for vhost %q ...", itsVHost)}.lists(command{
			use: "list_policies [--vhost <vhost>] [--no-table-headers]", short: "Lists the policies in a virtual host",
			section: policies, tools: inBoth, columns: fields,
		}),
		listing{path: inVHost("operator-policies"), shape: asJSON("definition"),
			banner: bannerFunc("Listing operator policy overrides for vhost %q ...", itsVHost)}.lists(command{
			use:   "list_operator_policies [--vhost <vhost>] [--no-table-headers]",
			short: "Lists the operator policies in a virtual host", section: policies, tools: inBoth, columns: fields,
		}),
		setPolicy("policies", "set_policy", "Sets a policy for the queues or exchanges whose names match a pattern", "Setting policy"),
		clearPolicy("policies", "clear_policy", "Removes a policy", "Clearing policy"),
		setPolicy("operator-policies", "set_operator_policy",
			"Sets an operator policy, which enforces limits that regular policies cannot raise", "Setting operator policy override"),
		matchingPolicies(),
		clearPolicy("operator-policies", "clear_operator_policy", "Removes an operator policy", "Clearing operator policy"),
	}
}

func setPolicy(path, name, short, setting string) *command {
	var priority int64
	var applyTo string
	return &command{
		use:     name + " [--vhost <vhost>] [--priority <priority>] [--apply-to <apply-to>] <name> <pattern> <definition>",
		minArgs: 3, maxArgs: 3, section: policies, tools: inCtl, short: short, long: policyPreviewHelp,
		flags: func(f *pflag.FlagSet) {
			f.Int64Var(&priority, "priority", 0, "policy priority; if several policies match, the one with the highest priority applies, with the next one's keys if it inherits")
			f.StringVar(&applyTo, "apply-to", "all", "objects that the policy applies to: queues, classic_queues, quorum_queues, streams, exchanges or all")
		},
		run: func(c *call, args []string) error {
			c.out.banner("%s %q for pattern %q to \"%s\" with priority \"%d\" for vhost %q ...", setting, args[0], args[1], args[2], priority, c.vhost)
			definition, err := parseObject(args[2])
			if err != nil {
				return err
			}
			target := control.Path(path, c.vhost, args[0])
			body := map[string]any{"pattern": args[1], "definition": definition, "priority": priority, "apply-to": applyTo}
			previewed, err := previewPolicy(c, target+"/preview", body)
			if !previewed {
				_, err = c.node.Put(c.ctx, target, body)
				err = c.succeeded(err)
			}
			if r := refusedWith(err, http.StatusBadRequest); r != nil {
				refused := refusedPolicy{pattern: args[1], applyTo: applyTo, definition: definition, operator: path == "operator-policies"}
				return refused.failure(r.Reason, IsProgram(c.tool.Program))
			}
			return orMissing(err, noVHost(c.vhost))
		},
	}
}

func clearPolicy(path, name, short, clearing string) *command {
	return &command{
		use: name + " [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, section: policies, tools: inCtl, short: short,
		long: "Another policy can then apply, and remove messages. --dry-run shows that effect, and changes nothing.",
		run: func(c *call, args []string) error {
			c.out.banner("%s %q on vhost %q ...", clearing, args[0], c.vhost)
			if previewed, err := previewPolicy(c, control.Path(path, c.vhost, args[0], "delete-preview"), struct{}{}); previewed {
				if isMissing(err) {
					return missingParameter(c, err)
				}
				return err
			}
			return clearParameter(c, path, c.vhost, args[0])
		},
	}
}

// matchingPolicies returns a command that lists the policies matching a given name, highest priority first.
func matchingPolicies() *command {
	kind := "queue"
	l := listing{
		path: inVHost("policies"), shape: asJSON("definition"), banner: bannerFunc("Listing policies that match %q ...", itsUser),
		defaults: columns("name pattern apply-to definition priority"),
	}
	return &command{
		use: "list_policies_that_match [--object-type <type>] <name>", minArgs: 1, maxArgs: 1, section: policies, tools: inDiagnostics, format: "pretty_table",
		short: "Lists the policies that match a queue or exchange name, highest priority first",
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&kind, "object-type", kind, "type of the named object: queue or exchange")
		},
		run: func(c *call, args []string) error {
			found, err := l.find(c, args, l.defaults)
			if err != nil {
				return err
			}
			found = slices.DeleteFunc(found, func(r row) bool {
				expression, _ := r["pattern"].(string)
				to, _ := r["apply-to"].(string)
				p, err := pattern.Compile(expression)
				return err != nil || !p.Match(args[0]) || (to != "all" && (to == "exchanges") != (kind == "exchange"))
			})
			slices.SortStableFunc(found, func(a, b row) int {
				first, _ := a["priority"].(float64)
				second, _ := b["priority"].(float64)
				return cmp.Compare(second, first)
			})
			return c.out.rows(l.defaults, found)
		},
	}
}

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
				c.out.banner("Setting runtime parameter %q for component %q to \"%s\" in vhost %q ...", args[1], args[0], hideURISecrets(args[2]), c.vhost)
				return setParameter(c, args[2], map[string]any{"component": args[0], "vhost": c.vhost, "name": args[1]}, "parameters", args[0], c.vhost, args[1])
			},
		},
		{
			use: "clear_parameter [--vhost <vhost>] <component_name> <name>", minArgs: 2, maxArgs: 2, section: parameters, tools: inCtl,
			short: "Removes a runtime parameter from a virtual host",
			run: func(c *call, args []string) error {
				c.out.banner("Clearing runtime parameter %q for component %q on vhost %q ...", args[1], args[0], c.vhost)
				return clearParameter(c, "parameters", args[0], c.vhost, args[1])
			},
		},
		{
			use: "set_global_parameter <name> <value>", minArgs: 2, maxArgs: 2, section: parameters, tools: inCtl,
			short: "Sets a global runtime parameter to a JSON value",
			run: func(c *call, args []string) error {
				c.out.banner("Setting global runtime parameter %q to \"%s\" ...", args[0], hideURISecrets(args[1]))
				return setParameter(c, args[1], map[string]any{"name": args[0]}, "global-parameters", args[0])
			},
		},
		{
			use: "clear_global_parameter <name>", minArgs: 1, maxArgs: 1, section: parameters, tools: inCtl,
			short: "Removes a global runtime parameter",
			run: func(c *call, args []string) error {
				c.out.banner("Clearing global runtime parameter %q ...", args[0])
				return clearParameter(c, "global-parameters", args[0])
			},
		},
	}, linkCommands()...)
}

func listParameters(shape func(row)) *command {
	fetch := func(c *call) (all []row, err error) {
		// The API has no list of one virtual host's parameters, so another request finds out whether the virtual host exists.
		if err := c.node.Get(c.ctx, control.Path("vhost-limits", c.vhost), new(any)); err != nil {
			return nil, orMissing(err, noVHost(c.vhost))
		}
		err = c.node.Get(c.ctx, control.Path("parameters"), &all)
		return all, err
	}
	return listing{fetch: fetch, shape: shape, banner: bannerFunc("Listing runtime parameters for vhost %q ...", itsVHost),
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

func setParameter(c *call, value string, body map[string]any, path ...string) error {
	if invalid, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(value), new(json.RawMessage))); ok {
		if hideURISecrets(value) != value {
			return &failure{code: exitUnavailable,
				text: fmt.Sprintf("JSON decoding error at byte %d of the value, which is not shown because it may contain a password", invalid.Offset)}
		}
		return &failure{code: exitUnavailable, text: "JSON decoding error: " + value}
	}
	body["value"] = json.RawMessage(value)
	_, err := c.node.Put(c.ctx, control.Path(path...), body)
	return c.succeeded(orMissing(err, noVHost(c.vhost)))
}

func clearParameter(c *call, path ...string) error {
	err := c.node.Delete(c.ctx, control.Path(path...), "")
	if isMissing(err) {
		return missingParameter(c, err)
	}
	return c.succeeded(err)
}

func missingParameter(c *call, err error) *failure {
	if IsProgram(c.tool.Program) { // exactly RabbitMQ's output, whose banner has the name
		return &failure{code: exitUnavailable, text: "Parameter does not exist"}
	}
	return &failure{code: exitUnavailable, text: describeMissing(err)}
}
