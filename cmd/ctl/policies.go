package ctl

import (
	"cmp"
	"encoding/json"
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
	return []*command{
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
		minArgs: 3, maxArgs: 3, section: policies, tools: inCtl, short: short,
		flags: func(f *pflag.FlagSet) {
			f.Int64Var(&priority, "priority", 0, "policy priority; if several policies match, the one with the highest priority applies")
			f.StringVar(&applyTo, "apply-to", "all", "objects that the policy applies to: queues, classic_queues, quorum_queues, streams, exchanges or all")
		},
		run: func(c *call, args []string) error {
			c.banner("%s %q for pattern %q to \"%s\" with priority \"%d\" for vhost %q ...", setting, args[0], args[1], args[2], priority, c.vhost)
			definition, err := parseObject(args[2])
			if err != nil {
				return err
			}
			_, err = c.node.Put(c.ctx, control.Path(path, c.vhost, args[0]),
				map[string]any{"pattern": args[1], "definition": definition, "priority": priority, "apply-to": applyTo})
			if isMissing(err) {
				return noVHost(c.vhost)
			}
			return c.succeeded(err)
		},
	}
}

func clearPolicy(path, name, short, clearing string) *command {
	return &command{
		use: name + " [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, section: policies, tools: inCtl, short: short,
		run: func(c *call, args []string) error {
			c.banner("%s %q on vhost %q ...", clearing, args[0], c.vhost)
			err := c.node.Delete(c.ctx, control.Path(path, c.vhost, args[0]), "")
			if isMissing(err) {
				return &failure{code: exitUnavailable, text: "Parameter does not exist"}
			}
			return c.succeeded(err)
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
			return c.rows(l.defaults, found)
		},
	}
}
