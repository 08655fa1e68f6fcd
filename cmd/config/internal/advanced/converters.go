package advanced

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/erlang"
)

// converterOf returns the converter of a key whose Erlang form is not regular, or nil. The first match wins.
func converterOf(key string) func(node) {
	for _, c := range []struct {
		keys    string
		convert func(node)
	}{
		// The operator chooses the last word of these keys, so the patterns below must not see it.
		{"cluster_tags node_tags *_endpoint_params", func(n node) { n.eachOption(node.scalar) }},
		{"default_users default_policies.operator default_limits.vhosts auth_oauth2.oauth_providers", func(n node) { n.eachOption(node.flatten) }},

		{"*listeners.tcp *listeners.ssl", listeners},
		{"web_mqtt.tcp web_stomp.tcp", optionalListener},
		{"management.listener.ssl_opts.ip", func(n node) { host(n.as("management.listener.ip")) }},
		{"*.ip distribution.listener.interface log.syslog.host", host},
		{"*.ciphers", ciphers},
		{"*.versions *.algorithms auth_mechanisms", allowList(node.item)},
		{"*.crl_cache", revocationSources},
		{"*.eccs *.supported_groups *.signature_algs* *.sni_hosts *.certs_keys *.cert *.key", node.whole}, // one entry, so that one waiver suffices
		{"*.cacerts", authorities},
		{"*.server_name_indication", serverName},
		{"*.customize_hostname_check", hostnameCheck},
		{"prometheus.ssl.ssl_opts", rename("")},

		{"*auth_backends", allowList(backend)},
		{"auth_cache.cached_backend", backend},
		{"loopback_users default_user_tags", nameList},
		{"default_permissions", permissions},
		{"default_users.*.tags", joined(",")},
		{"stomp.default_user", stompUser},
		{"anonymous_login_user", unsetMeans("none")},
		{"auth_ldap.queries.*", node.whole},
		{"auth_ldap.dn_lookup_bind auth_ldap.other_bind", ldapLogin},
		{"config_entry_decoder.passphrase", passphrase},

		{"auth_oauth2.key_config", keyConfig},
		{"auth_oauth2.*signing_keys", func(n node) { n.eachOption(signingKey) }},
		{"auth_oauth2.*scope_aliases", scopeAliases},
		{"auth_oauth2.*.extra_scopes_source", rename("additional_scopes_key")},
		{"auth_oauth2.*.peer_verification", rename("verify")},
		{"auth_oauth2.resource_servers management.oauth_resource_servers", resourceServers},

		{"*load_definitions", unlessNone},
		{"definitions.local_path", rename("local.path")},
		{"definitions.url", rename("https.url")},
		{"definitions.ssl_options", rename("tls")},
		{"definitions.hashing_algorithm", rename("hashing.algorithm")},
		{"cluster_formation.classic_config.nodes", clusterNodes},
		{"cluster_formation.peer_discovery_dns", rename("dns")},
		{"cluster_formation.peer_discovery_k8s", rename("k8s")},
		{"cluster_formation.k8s.k8s_service_name", rename("service_name")},
		{"cluster_partition_handling", partitionHandling},
		{"consumer_timeout", unsetMeans("infinity")},
		{"default_prefetch", prefetch},
		{"disk_free_limit", resourceLimit("absolute")},
		{"vm_memory_high_watermark", resourceLimit("relative")},
		{"message_interceptors", func(n node) { n.eachOption(interceptor) }},
		{"message_interceptors.incoming.set_header_*", func(n node) { n.below("overwrite", n.value).scalar() }},

		{"log_levels", func(n node) { n.as("log").eachOption(func(o node) { o.below("level", o.value).scalar() }) }},
		{"log.categories log.*.enabled log.file.file", rename("")},
		{"log.console log.file log.exchange log.syslog", func(n node) { n.eachOption(node.translate) }},
		{"log.file.date log.file.size log.file.count", func(n node) { n.renamed("rotation." + n.word).scalar() }},
		{"log.*.formatter", logFormatter},
		{"log.syslog.protocol", syslogProtocol},
	} {
		if Like(c.keys, key) {
			return c.convert
		}
	}
	return nil
}

func rename(words string) func(node) { return func(n node) { n.renamed(words).flatten() } }

// unsetMeans converts a value that turns something off if it is undefined, instead of selecting the default.
func unsetMeans(off string) func(node) {
	return func(n node) {
		if n.value == erlang.Atom("undefined") || n.value == erlang.Atom("false") {
			n.value = erlang.String(off)
		}
		n.scalar()
	}
}

func unlessNone(n node) {
	if n.value != erlang.Atom("none") {
		n.flatten()
	}
}

// allowList converts a list of what is allowed. Without any line, the setting would have its default.
func allowList(convert func(node)) func(node) {
	return func(n node) {
		if n.isEmpty() {
			n.fail("an empty list allows nothing")
		}
		n.eachItem(convert)
	}
}

// joined converts a list to one value.
func joined(separator string) func(node) {
	return func(n node) {
		if text, ok := erlang.Characters(n.value); ok {
			n.emit(text)
			return
		}
		var items []string
		n.eachItem(func(item node) {
			text, ok := erlang.Text(item.value)
			if !ok || strings.Contains(text, separator) {
				item.expected("a list of names without '" + separator + "'")
				return
			}
			items = append(items, text)
		})
		n.emit(strings.Join(items, separator))
	}
}

// clusterNodes converts [Node] and {[Node], disc}.
func clusterNodes(n node) {
	if pair, _ := n.value.(erlang.Tuple); len(pair) == 2 {
		n.value = pair[0]
	}
	n.eachItem(node.item)
}

// partitionHandling converts a mode and {pause_if_all_down, Nodes, Recover}.
func partitionHandling(n node) {
	if tuple, _ := n.value.(erlang.Tuple); len(tuple) > 0 {
		n.value = tuple[0]
	}
	n.scalar()
}

func prefetch(n node) {
	global, count, _ := erlang.Pair(n.value)
	if global != "false" {
		n.expected("{false, Count}")
		return
	}
	n.with(count).scalar()
}

// resourceLimit converts a plain value, which is of the given kind, or a pair such as {absolute, "1GB"}.
func resourceLimit(plain string) func(node) {
	return func(n node) {
		if kind, value, _ := erlang.Pair(n.value); slices.Contains([]string{"absolute", "relative", "mem_relative"}, kind) {
			n.below(strings.TrimPrefix(kind, "mem_"), value).scalar()
			return
		}
		n.below(plain, n.value).flatten()
	}
}

// interceptor converts {Module, #{overwrite => true, incoming => true}}.
func interceptor(n node) {
	const key = "message_interceptors."
	header, builtIn := map[string]string{"rabbit_msg_interceptor_timestamp": "timestamp", "rabbit_msg_interceptor_routing_node": "routing_node"}[n.word]
	if !builtIn {
		n.emit("true")
		return
	}
	options := map[string]any{"overwrite": erlang.Atom("false")}
	n.eachOption(func(o node) { options[o.word] = o.value })
	if header == "routing_node" || options["incoming"] == erlang.Atom("true") {
		n.as(key + "incoming.set_header_" + header + ".overwrite").with(options["overwrite"]).scalar()
	}
	if options["outgoing"] == erlang.Atom("true") {
		n.as(key + "outgoing." + header + ".enabled").emit("true")
	}
}

func logFormatter(n node) {
	module, options, _ := erlang.Pair(n.value)
	format, known := map[string]string{"rabbit_logger_json_fmt": "json", "rabbit_logger_text_fmt": "plaintext"}[module]
	if !known {
		n.expected("{rabbit_logger_text_fmt, Options} or {rabbit_logger_json_fmt, Options}")
		return
	}
	n.emit(format)
	n.with(options).eachOption(node.whole)
}

// syslogProtocol converts Protocol, {Protocol, Transport} and {Protocol, tls, Options}.
func syslogProtocol(n node) {
	parts, _ := n.value.(erlang.Tuple)
	if len(parts) != 2 && len(parts) != 3 {
		n.scalar()
		return
	}
	for i, part := range parts {
		n.renamed([]string{"protocol", "transport", "ssl_options"}[i]).with(part).flatten()
	}
}
