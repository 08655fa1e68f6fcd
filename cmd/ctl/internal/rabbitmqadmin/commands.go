package rabbitmqadmin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// command is one subcommand, such as "declare queue".
type command struct {
	verb, kind string
	method     string
	// route is the path under /api. A segment in braces is the value of that argument. {vhost} is the selected virtual host, unless the
	// command has an argument of that name.
	route string
	// arguments lists the name=value arguments. "name" is required, "a|b" requires one of the two, "name?" is optional, and "name=x"
	// defaults to x. For list and show, it lists the default columns.
	arguments string
	warrenctl string // the corresponding warrenctl command
	run       func(*call, context.Context) error
}

func (c *command) name() string { return strings.TrimSpace(c.verb + " " + c.kind) }

func commands() []command {
	const (
		get, put, post, del = http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete

		binding = "bindings/{vhost}/e/{source}/{destination_type}/{destination}"
		policy  = "name pattern definition priority=0 apply-to?"
	)
	change, list := (*call).change, (*call).list
	return []command{
		{"list", "connections", get, "connections", "name user channels", "list_connections", list},
		{"list", "channels", get, "channels", "name user", "list_channels", list},
		{"list", "consumers", get, "consumers/{vhost}", "", "list_consumers", list},
		{"list", "exchanges", get, "exchanges/{vhost}", "name type", "list_exchanges", list},
		{"list", "queues", get, "queues/{vhost}", "name messages", "list_queues", list},
		{"list", "bindings", get, "bindings/{vhost}", "source destination routing_key", "list_bindings", list},
		{"list", "users", get, "users", "", "list_users", list},
		{"list", "vhosts", get, "vhosts", "name messages", "list_vhosts", list},
		{"list", "permissions", get, "permissions", "", "list_permissions", list},
		{"list", "nodes", get, "nodes", "name type mem_used", "cluster_status", list},
		{"list", "parameters", get, "parameters", "", "list_parameters", list},
		{"list", "policies", get, "policies", "", "list_policies", list},
		{"list", "operator_policies", get, "operator-policies", "", "list_operator_policies", list},
		{"list", "vhost_limits", get, "vhost-limits", "", "list_vhost_limits", list},
		{"show", "overview", get, "overview", "rabbitmq_version cluster_name queue_totals.messages object_totals.queues", "status", list},

		{"declare", "exchange", put, "exchanges/{vhost}/{name}",
			"name type auto_delete=false durable=true internal=false arguments={}", "declare_exchange", change},
		{"declare", "queue", put, "queues/{vhost}/{name}", "name auto_delete=false durable=true arguments={} node? queue_type?", "declare_queue", change},
		{"declare", "binding", post, binding, "source destination destination_type=queue routing_key= arguments={}", "declare_binding", change},
		{"declare", "vhost", put, "vhosts/{name}", "name tracing? default_queue_type?", "add_vhost", change},
		{"declare", "user", put, "users/{name}", "name password|password_hash tags hashing_algorithm?", "add_user", change},
		{"declare", "permission", put, "permissions/{vhost}/{user}", "vhost user configure write read", "set_permissions", change},
		{"declare", "parameter", put, "parameters/{component}/{vhost}/{name}", "component name value", "set_parameter", change},
		{"declare", "policy", put, "policies/{vhost}/{name}", policy, "set_policy", change},
		{"declare", "operator_policy", put, "operator-policies/{vhost}/{name}", policy, "set_operator_policy", change},
		{"declare", "vhost_limit", put, "vhost-limits/{vhost}/{name}", "vhost name value", "set_vhost_limits", change},

		{"delete", "exchange", del, "exchanges/{vhost}/{name}", "name", "delete_exchange", change},
		{"delete", "queue", del, "queues/{vhost}/{name}", "name", "delete_queue", change},
		{"delete", "binding", del, binding + "/{properties_key}", "source destination_type destination properties_key=~", "delete_binding", change},
		{"delete", "vhost", del, "vhosts/{name}", "name", "delete_vhost", change},
		{"delete", "user", del, "users/{name}", "name", "delete_user", change},
		{"delete", "permission", del, "permissions/{vhost}/{user}", "vhost user", "clear_permissions", change},
		{"delete", "parameter", del, "parameters/{component}/{vhost}/{name}", "component name", "clear_parameter", change},
		{"delete", "policy", del, "policies/{vhost}/{name}", "name", "clear_policy", change},
		{"delete", "operator_policy", del, "operator-policies/{vhost}/{name}", "name", "clear_operator_policy", change},
		{"delete", "vhost_limit", del, "vhost-limits/{vhost}/{name}", "vhost name", "clear_vhost_limits", change},
		{"close", "connection", del, "connections/{name}", "name", "close_connection", change},
		{"purge", "queue", del, "queues/{vhost}/{name}/contents", "name", "purge_queue", change},

		{"export", "", get, "definitions/{vhost}", "", "export_definitions", (*call).exportDefinitions},
		{"import", "", post, "definitions/{vhost}", "", "import_definitions", (*call).importDefinitions},
		{"publish", "", post, "exchanges/{vhost}/{exchange}/publish",
			"routing_key payload? properties={} exchange=amq.default payload_encoding=string", "publish", (*call).publish},
		{"get", "", post, "queues/{vhost}/{queue}/get", "queue count=1 ackmode=ack_requeue_true payload_file? encoding=auto", "list_messages", (*call).get},
	}
}

// findCommand returns the command that the first words name, and its arguments.
func findCommand(words []string) (*command, []string, error) {
	problem := "Action " + words[0] + " not understood"
	for _, c := range commands() {
		switch {
		case c.verb != words[0]:
		case c.kind == "":
			return &c, words[1:], nil
		case len(words) == 1:
			problem = "Type not specified"
		case c.kind == words[1]:
			return &c, words[2:], nil
		default:
			problem = "Don't know how to " + words[0] + " " + words[1]
		}
	}
	return nil, nil, unsupported(problem, words)
}

// unsupported returns the error for a command or an option that this tool does not have.
func unsupported(problem string, words []string) error {
	if name := similarVersion2(words); name != "" {
		problem += fmt.Sprintf("\nDid you mean \"%s %s\"?", Name, name)
	}
	return usagef("%s\nUse \"warrenctl %s\", or see \"%s help\" for the supported commands and options.", problem, warrenctlCommand(words), Name)
}

// warrenctlCommand returns the warrenctl command that is closest to a command line. Version 2 accepts the verb and the kind of object in
// either order, as in "queues declare".
func warrenctlCommand(words []string) string {
	has := func(kind string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return singular(word) == singular(kind) })
	}
	for _, c := range commands() {
		if slices.Contains(words, c.verb) && (c.kind == "" || has(c.kind)) {
			return c.warrenctl
		}
	}
	for _, topic := range [][2]string{
		{"health_check", "check_running"}, {"shovel", "shovel_status"}, {"federation", "federation_status"}, {"rebalance", "rebalance"},
		{"feature_flag", "list_feature_flags"}, {"deprecated_feature", "list_deprecated_features"}, {"global_parameter", "list_global_parameters"},
		{"user_limit", "list_user_limits"}, {"password", "hash_password"}, {"plugin", "plugins list"}, {"memory_breakdown_in_bytes", "memory_breakdown"},
		{"--bash-completion", "completion bash"},
	} {
		if has(topic[0]) {
			return topic[1]
		}
	}
	return "help"
}

func singular(word string) string {
	if stem, ok := strings.CutSuffix(word, "ies"); ok {
		return stem + "y"
	}
	return strings.TrimSuffix(word, "s")
}

func helpText() string {
	var b strings.Builder
	b.WriteString("Usage: " + Name + " [options] subcommand\n\nA client of the HTTP API with the syntax of rabbitmqadmin version 1 or 2.\n\nSubcommands:\n")
	for _, c := range commands() {
		b.WriteString("  " + c.name() + c.usage() + "\n")
	}
	b.WriteString("\nWithout payload=..., publish reads the payload from standard input.\n\nOptions:\n" + new(options).flags().FlagUsages() +
		"\nFormats: " + strings.Join(formats, ", ") + "\n\n" +
		"The configuration file has sections such as [default], with lines such as \"port = 15672\".\n" +
		"Its keys are the long options with underscores, and hostname, declare_vhost and verbose.\n")
	return b.String() + "\n" + version2Help("")
}

func (c *command) usage() (text string) {
	switch c.verb {
	case "list", "show":
		return " [<column>...]"
	case "export", "import":
		return " <file>"
	}
	for _, p := range c.parameters() {
		argument := strings.Join(p.names, "=...|") + "=..."
		if !p.required {
			argument = "[" + argument + "]"
		}
		text += " " + argument
	}
	return text
}
