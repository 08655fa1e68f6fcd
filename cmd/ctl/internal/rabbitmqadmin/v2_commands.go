package rabbitmqadmin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// version2Command is a command of rabbitmqadmin version 2.
type version2Command struct {
	names string // separated by commas
	// action is the name of the version 1 command that supplies the request. If there is none, it is a method and a route.
	action string
	// options has the syntax of command.arguments. "option>key" passes the value of --option to the action as key.
	options string
	// run replaces the action's function, usually to adjust the values first. It may be nil.
	run func(*call, context.Context) error
	// columns lists the columns of the output. "heading=field" shows a field under another name.
	columns string
}

func version2Changes() []version2Command {
	const (
		byName   = "name idempotently?"
		binding  = "source destination-type destination routing-key arguments={}"
		policy   = "name pattern apply-to>apply-to priority=0 definition"
		shovel   = "name source-uri>src-uri destination-uri>dest-uri ack-mode>ack-mode=on-confirm reconnect-delay>reconnect-delay=5 "
		upstream = "name uri reconnect-delay>reconnect-delay=5 trust-user-id>trust-user-id=true prefetch-count>prefetch-count=1000 " +
			"ack-mode>ack-mode=on-confirm bind-using-nowait>bind-nowait=false channel-use-mode>channel-use-mode=multiple "
		forQueues    = "queue-name>queue? consumer-tag>consumer-tag? "
		forExchanges = "exchange-name>exchange? queue-type>queue-type? max-hops>max-hops=1 resource-cleanup-mode>resource-cleanup-mode=default " +
			"ttl>expires? message-ttl>message-ttl?"
	)
	declareUpstream := declareLink("federation-upstream", "")
	var list []version2Command
	add := func(names, action, options string, run func(*call, context.Context) error) {
		list = append(list, version2Command{names: names, action: action, options: options, run: run})
	}
	add("declare queue, queues declare", "declare queue", "name type>queue_type? durable=true auto-delete=false arguments={}", (*call).declareQueue)
	add("declare stream, streams declare", "declare queue",
		"name expiration>x-max-age max-length-bytes>x-max-length-bytes? stream-max-segment-size-bytes>x-stream-max-segment-size-bytes? arguments={}",
		(*call).declareStream)
	add("delete queue, queues delete, delete stream, streams delete", "delete queue", byName, nil)
	add("purge queue, queues purge", "purge queue", "name", nil)
	add("rebalance queues, queues rebalance", "POST rebalance/queues", "", nil)
	add("declare exchange, exchanges declare", "declare exchange", "name type=direct durable=true auto-delete=false arguments={}", nil)
	add("delete exchange, exchanges delete", "delete exchange", byName, nil)
	add("declare binding, bindings declare, exchanges bind", "declare binding", binding, nil)
	add("delete binding, bindings delete, exchanges unbind", "delete binding", binding+" idempotently?", (*call).deleteBinding)

	add("declare vhost, vhosts declare", "declare vhost", "name default-queue-type? description? tracing=false", nil)
	add("delete vhost, vhosts delete", "delete vhost", byName, nil)
	add("vhosts enable_deletion_protection", "POST vhosts/{name}/deletion/protection", "name", nil)
	add("vhosts disable_deletion_protection", "DELETE vhosts/{name}/deletion/protection", "name", nil)
	add("declare user, users declare", "declare user", "name password? password-hash? hashing-algorithm? tags=", (*call).declareUser)
	add("delete user, users delete", "delete user", byName, nil)
	add("declare permissions, permissions declare", "declare permission", "username>user configure read write", nil)
	add("delete permissions, permissions delete", "delete permission", "username>user idempotently?", nil)
	add("declare vhost_limit, vhost_limits declare", "declare vhost_limit", "name value", nil)
	add("delete vhost_limit, vhost_limits delete", "delete vhost_limit", "name", nil)
	add("declare user_limit, user_limits declare", "PUT user-limits/{user}/{name}", "username>user name value", nil)
	add("delete user_limit, user_limits delete", "DELETE user-limits/{user}/{name}", "username>user name", nil)
	add("close connection, connections close", "close connection", byName, nil)
	add("close user_connections, connections close_of_user", "DELETE connections/username/{username}", "username idempotently?", nil)

	for _, prefix := range []string{"", "operator_"} {
		kind, group := prefix+"policy", prefix+"policies"
		add(fmt.Sprintf("declare %s, %s declare, %[2]s set, %[2]s update", kind, group), "declare "+kind, policy, (*call).declarePolicy)
		add("delete "+kind+", "+group+" delete", "delete "+kind, byName, nil)
		add(group+" patch", "declare "+kind, "name definition", (*call).editPolicy)
		add(group+" update_definition", "declare "+kind, "name definition-key new-value", (*call).editPolicy)
		add(group+" delete_definition_keys", "declare "+kind, "name definition-keys", (*call).editPolicy)
	}
	add("declare parameter, parameters set, parameters declare", "declare parameter", "name component value", nil)
	add("delete parameter, parameters clear, parameters delete", "delete parameter", "component "+byName, nil)
	add("global_parameters set, global_parameters declare", "PUT global-parameters/{name}", "name value", nil)
	add("global_parameters clear, global_parameters delete", "DELETE global-parameters/{name}", byName, nil)
	add("feature_flags enable", "PUT feature-flags/{name}/enable", "name", nil)
	add("feature_flags enable_all", "PUT feature-flags/{name}/enable", "", (*call).enableStableFeatureFlags)

	add("shovels declare_amqp091", "declare parameter", shovel+
		"source-queue>src-queue|source-exchange>src-exchange source-exchange-routing-key>src-exchange-key? predeclared-source>src-predeclared? "+
		"destination-queue>dest-queue|destination-exchange>dest-exchange destination-exchange-routing-key>dest-exchange-key? "+
		"predeclared-destination>dest-predeclared? publish-properties>dest-publish-properties?", declareLink("shovel", "amqp091"))
	add("shovels declare_amqp10", "declare parameter", shovel+"source-address>src-address destination-address>dest-address", declareLink("shovel", "amqp10"))
	add("delete shovel, shovels delete", "DELETE shovels/vhost/{vhost}/{name}", byName, nil)
	add("federation declare_upstream", "declare parameter", upstream+forQueues+forExchanges, declareUpstream)
	add("federation declare_upstream_for_queues", "declare parameter", upstream+forQueues, declareUpstream)
	add("federation declare_upstream_for_exchanges", "declare parameter", upstream+forExchanges, declareUpstream)
	add("federation delete_upstream", "DELETE parameters/federation-upstream/{vhost}/{name}", byName, nil)

	add("definitions export, export definitions", "export", "file|stdout=-", transferDefinitions(false))
	add("definitions export_from_vhost", "export", "file|stdout=-", transferDefinitions(true))
	add("definitions import, import definitions", "import", "file|stdin", transferDefinitions(false))
	add("definitions import_into_vhost", "import", "file|stdin", transferDefinitions(true))
	add("publish message", "publish", "routing-key= exchange= payload|payload-file=test properties={}", (*call).publishMessage)

	const checks = "GET health/checks/"
	add("health_check local_alarms", checks+"local-alarms", "", (*call).checkHealth)
	add("health_check cluster_wide_alarms", checks+"alarms", "", (*call).checkHealth)
	add("health_check node_is_quorum_critical", checks+"node-is-quorum-critical", "", (*call).checkHealth)
	add("health_check port_listener", checks+"port-listener/{port}", "port", (*call).checkHealth)
	add("health_check protocol_listener", checks+"protocol-listener/{protocol}", "protocol", (*call).checkHealth)
	return list
}

func version2Queries() []version2Command {
	const (
		paged  = "page? page-size? "
		queues = "name vhost queue_type=type durable auto_delete exclusive arguments node state leader members online memory " +
			"consumer_count=consumers consumer_utilisation policy operator_policy message_bytes message_count=messages " +
			"unacknowledged_message_count=messages_unacknowledged"
		policies   = "name vhost pattern apply_to=apply-to priority definition"
		parameters = "name vhost component value"
		deprecated = "name description=desc deprecation_phase doc_url provided_by state"
		shovels    = "node name vhost type state source_uri=src_uri destination_uri=dest_uri source=src_queue destination=dest_queue " +
			"source_address=src_address destination_address=dest_address source_protocol=src_protocol destination_protocol=dest_protocol"
	)
	list := (*call).listItems
	return []version2Command{
		{"list queues, queues list", "list queues", paged + "columns?", list, queues},
		{"streams list", "list queues", paged + "columns?", (*call).listStreams, queues},
		{"queues show, streams show", "GET queues/{vhost}/{name}", "name columns?", list, queues},
		{"list exchanges, exchanges list", "list exchanges", paged, list, "name vhost exchange_type=type durable auto_delete arguments"},
		{"list bindings, bindings list", "GET bindings", "", list, "vhost source destination destination_type routing_key arguments properties_key"},
		{"list consumers", "GET consumers", "", list,
			"consumer_tag active manual_ack=ack_required prefetch_count exclusive arguments delivery_ack_timeout=consumer_timeout queue channel_details"},
		{"list connections, connections list", "list connections", paged, list, "name node state protocol username=user connected_at " +
			"server_hostname=host server_port=port client_hostname=peer_host client_port=peer_port channel_max channel_count=channels"},
		{"list user_connections, connections list_of_user, users connections", "GET connections/username/{username}", "username", list,
			"name node username=user vhost"},
		{"list channels, channels list", "list channels", paged, list,
			"id=number name vhost state consumer_count has_publisher_confirms_enabled=confirm prefetch_count messages_unacknowledged messages_unconfirmed"},
		{"list vhosts, vhosts list", "list vhosts", "", list, "name tags description default_queue_type"},
		{"list users, users list", "list users", paged, list, "name tags password_hash"},
		{"list permissions, permissions list, users permissions", "list permissions", "", list, "user vhost configure read write"},
		{"list vhost_limits, vhost_limits list", "GET vhost-limits/{vhost}", "", list, "vhost limits=value"},
		{"list user_limits, user_limits list, users limits", "GET user-limits", "username?", listNarrowed("username", "/{username}"), "username=user limits=value"},
		{"list policies, policies list", "list policies", "", list, policies},
		{"policies list_in", "GET policies/{vhost}", "", list, policies},
		{"list operator_policies, operator_policies list", "list operator_policies", "", list, policies},
		{"operator_policies list_in", "GET operator-policies/{vhost}", "", list, policies},
		{"list parameters, parameters list, parameters list_all, parameters list_in", "list parameters", "component?",
			listNarrowed("component", "/{component}/{vhost}"), parameters},
		{"global_parameters list", "GET global-parameters", "", list, "name value"},
		{"shovels list_all", "GET shovels", "", list, shovels},
		{"shovels list", "GET shovels/{vhost}", "", list, shovels},
		{"federation list_all_upstreams", "GET parameters/federation-upstream", "", list, "name vhost uri=value.uri ack_mode=value.ack-mode " +
			"prefetch_count=value.prefetch-count trust_user_id=value.trust-user-id reconnect_delay=value.reconnect-delay queue=value.queue " +
			"consumer_tag=value.consumer-tag exchange=value.exchange max_hops=value.max-hops queue_type=value.queue-type expires=value.expires " +
			"message_ttl=value.message-ttl resource_cleanup_mode=value.resource-cleanup-mode bind_using_nowait=value.bind-nowait " +
			"channel_use_mode=value.channel-use-mode"},
		{"federation list_all_links", "GET federation-links", "", list, "node vhost id uri status type upstream consumer_tag"},
		{"list nodes, nodes list", "list nodes", "", list, "name uptime run_queue processors os_pid fd_total total_erlang_processes=proc_total " +
			"memory_high_watermark=mem_limit has_memory_alarm_in_effect=mem_alarm free_disk_space_low_watermark=disk_free_limit " +
			"has_free_disk_space_alarm_in_effect=disk_free_alarm rates_mode enabled_plugins being_drained"},
		{"list feature_flags, feature_flags list", "GET feature-flags", "", list, "name state description=desc doc_url stability provided_by"},
		{"list deprecated_features, deprecated_features list", "GET deprecated-features", "", list, deprecated},
		{"list deprecated_features_in_use, deprecated_features list_used", "GET deprecated-features/used", "", list, deprecated},
		{"show overview", "show overview", "", (*call).showOverview, "key value"},
		// Unlike version 1, version 2 removes the messages by default.
		{"get messages", "get", "queue count=1 ack-mode>ackmode=ack_requeue_false", (*call).getMessages,
			"payload_bytes redelivered exchange routing_key message_count properties payload payload_encoding"},
	}
}

func allVersion2() []version2Command { return slices.Concat(version2Queries(), version2Changes()) }

// findVersion2 returns the command that the first two words name, or nil.
func findVersion2(words []string) *version2Command {
	for _, c := range allVersion2() {
		if len(words) >= 2 && slices.Contains(strings.Split(c.names, ", "), words[0]+" "+words[1]) {
			c.names = words[0] + " " + words[1]
			return &c
		}
	}
	return nil
}

// similarVersion2 returns the name of a command that differs from the first two words only in plurals and hyphens. It returns "" if there is
// none, or if the words already name a command.
func similarVersion2(words []string) string {
	if len(words) < 2 || findVersion2(words) != nil {
		return ""
	}
	alike := func(typed, word string) bool { return singular(strings.ReplaceAll(typed, "-", "_")) == singular(word) }
	for _, c := range allVersion2() {
		for name := range strings.SplitSeq(c.names, ", ") {
			if first, second, _ := strings.Cut(name, " "); alike(words[0], first) && alike(words[1], second) {
				return name
			}
		}
	}
	return ""
}

// resolveAction returns the command that makes the request.
func (c *version2Command) resolveAction() (*command, error) {
	method, route, _ := strings.Cut(c.action, " ")
	if slices.Contains([]string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete}, method) {
		return &command{method: method, route: route, run: (*call).change}, nil
	}
	action, _, err := findCommand(strings.Fields(c.action))
	return action, err
}

// version2Commands returns one line for each command with the given first word, or for all commands.
func version2Commands(group string) (text string) {
	for _, c := range allVersion2() {
		if group == "" || strings.Contains(", "+c.names, ", "+group+" ") {
			text += "    " + c.usage() + "\n"
		}
	}
	return text
}

func version2Help(group string) string {
	return "Subcommands of version 2:\n" + version2Commands(group) +
		"\nGlobal options of version 2, which precede the subcommand:\n" + new(options).version2Flags().FlagUsages() +
		"\nVersion 2 also reads its TOML configuration file and its " + variablePrefix + "* environment variables.\n"
}

// The exit codes of version 2.
const (
	exitSyntax      = 2
	exitUsage       = 64
	exitData        = 65
	exitUnavailable = 69
)

// exitError is an error with an exit code other than the default.
type exitError struct {
	error
	code int
}

// runVersion2 carries out a command of version 2 and returns the process's exit code.
func (t *Tool) runVersion2(ctx context.Context, words, args []string) int {
	err := t.callVersion2(ctx, words, args)
	if err == nil {
		return 0
	}
	fmt.Fprintln(t.Err, "error:", t.Escape(err.Error()))
	if e, ok := errors.AsType[exitError](err); ok {
		return e.code
	}
	if _, ok := errors.AsType[usageError](err); ok {
		return exitSyntax
	}
	return exitData
}

func (t *Tool) callVersion2(ctx context.Context, words, args []string) error {
	command := findVersion2(words)
	if command == nil {
		if slices.Contains(args, "--help") || slices.Contains(args, "-h") || slices.Contains(words, "help") {
			return t.print(version2Help(words[0]))
		}
		return unsupported(fmt.Sprintf("the command %q is not supported", strings.Join(words[:min(2, len(words))], " ")), words)
	}
	o, global, own, err := parseVersion2(command, args)
	switch {
	case err != nil:
		return err
	case o.version:
		return t.print(Name + " " + t.Version + "\n")
	case o.help:
		return t.print("Usage: " + Name + " [global options] " + command.usage() + "\n\nGlobal options:\n" + new(options).version2Flags().FlagUsages())
	case o.pathPrefix != "" && !strings.HasSuffix("/"+strings.Trim(o.pathPrefix, "/"), "/api"):
		return usageError("--path-prefix must end with /api")
	}
	c := &call{Tool: t, options: o}
	if c.version2, err = command.bind(own); err != nil {
		return err
	}
	if err := o.completeVersion2(global); err != nil {
		return err
	}
	if c.command, err = command.resolveAction(); err != nil {
		return err
	}
	if c.node, err = o.client(t.warn); err != nil {
		return err
	}
	return c.runAction(ctx)
}
