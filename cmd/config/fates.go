package config

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/internal/xslices"
)

// Each of RabbitMQ's keys has one of three fates. The table of settings applies it, or one of the two lists here says that it is refused or
// harmless. A key without a fate is refused. The patterns match keys of rabbitmq.conf, and APPLICATION.NAME for a parameter without a key.

// restriction describes keys that Warren cannot apply, and whose absence would admit more than RabbitMQ does, or strand messages.
type restriction struct {
	keys   string
	off    string // the values that restrict nothing
	remedy string
}

const staticShovels = "rabbitmq_shovel.shovels"

var restrictions = []restriction{
	{"*.cacerts.*", "", "put the certificates in a PEM file, and name it in cacertfile"},
	{"*.cert *.key *.key.* *.certs_keys", "", "put the certificate and its key in PEM files, and name them in certfile and keyfile"},
	{"*.ssl_options.sni definitions.tls.sni *.https.sni", "none", "use the name in the server's certificate as the host of its URL"},
	{"*.verify_fun *.partial_chain", "", "trust only the CAs of the permitted peers in cacertfile, and see allow_partial_chain"},
	{"*.sni_hosts *.sni_fun", "", "use one certificate that has all host names"},
	{"*.eccs *.supported_groups *.signature_algs*", "", "curves and signature algorithms are not configurable, so limit versions and ciphers"},
	{"crypto.fips_mode", "false", "limit versions and ciphers in the TLS options"},
	{"*_listen_options.ip *.ifaddr *.bind_to_device *.netns *.ipv6_v6only", "false 0.0.0.0", "give the listener an explicit IP address"},
	{"*_listen_options.verify *_listen_options.fail_if_no_peer_cert", "verify_none false", "set the option in ssl_options"},
	{"queue_types.*.enabled exchange_types.*.enabled", "true", "types cannot be turned off, so limit declarations with the configure permission"},
	{"runtime_parameters.limits.*", "infinity", "the number of parameters has no limit, so limit who has the tag policymaker"},
	{"prevent_startup_if_node_was_reset", "false", "list the cluster's nodes in seeds and set expect = 0, so that a node without data never forms a new cluster"},
	{"message_interceptors.*", "false", "only the interceptors for timestamps and the routing node exist, so make sure that no consumer relies on this one"},
	{staticShovels, "[]", "replace static shovels with dynamic ones (warrenctl set_parameter shovel)"},
	{"shovel.operating_mode", "standard", "shovels always run, so delete those that must not"},
	{"rabbitmq_auth_backend_*", "", "use the parameter's correct name, or enforce its rule with a supported backend"},
}

// harmlessKeys describes keys that only cause a warning.
type harmlessKeys struct{ keys, reason string }

// unusedServices has the keys of services that Warren never contacts, so even their TLS options restrict nothing.
var unusedServices = []harmlessKeys{
	{"cluster_formation.*", "nodes find each other through seeds"},                            // see checkDiscovery
	{"trust_store.*", "client certificates are verified only against ssl_options.cacertfile"}, // see checkTrustStore
}

// The first match wins.
var harmless = []harmlessKeys{
	{"ranch_connection_max", "use max_connections, which refuses connections above the limit instead of making them wait"},
	{"*.nodelay", "TCP_NODELAY is always enabled"},
	{"*.keepalive", "TCP keepalive is always enabled"},
	{"*.ws_opts.compress", "WebSocket messages are never compressed"},
	{"mqtt.subscription_ttl", "use mqtt.max_session_expiry_interval_seconds"},
	{"mqtt.retained_message_store*", "retained messages are always replicated and stored on disk"},
	{"stream.initial_credits stream.credits_required_for_unblocking", "stream publishers have the same flow control as all other publishers"},
	{"stream.ssl_cert_login", "to log in with a certificate, a stream client chooses the mechanism EXTERNAL"},
	{"stream.data_dir", "streams are stored in the node's data directory"},
	{"amqp1_0.default_user", "use anonymous_login_user and anonymous_login_pass for clients without credentials"},
	{"amqp1_0.default_vhost", "AMQP 1.0 clients use default_vhost, unless the hostname in their open frame is vhost:NAME"},
	{"amqp1_0.protocol_strict_mode", "protocol violations are never ignored"},
	{"cluster_partition_handling.*", "only a majority of the nodes can work, so use cluster_partition_handling = pause_minority"},
	{"distribution.listener.port_range.* stream.replication.*", "nodes use only the ports of gossip and peer"},
	{"deprecated_features.permit.*", "Warren does not deprecate the feature"},
	{"definitions.hashing.algorithm definitions.import_backend definitions.skip_if_unchanged", "definitions are imported whenever they have changed"},
	{"management.require_auth_for_api_reference", "the API reference always needs a login"},
	{"management.csp.policy management.headers.* management.http.hide_allow_header", "the management UI sets its own security headers"},
	{"management.http_log_dir http_dispatch.access_log_dir", "there is no HTTP access log"},
	{`management.*oauth_initiated_logon_type management.*oauth_response_type management.oauth_resource_servers.*.index management.*uaa*
		auth_oauth2.*_endpoint`, "logins to the UI use the authorization code flow, with the endpoints that the provider publishes"},
	{"auth_cache.cache_module* auth_ldap.idle_timeout auth_ldap.anon_auth", "it tunes RabbitMQ's implementation of the backend"},
	{"*.sni *.hostname_verification", "a listener does not check the host names of clients"},
	{"*.ssl_options.fail_if_no_peer_cert definitions.tls.fail_if_no_peer_cert *.https.fail_if_no_peer_cert", "a server always presents a certificate"},
	{"*.client_renegotiation *.secure_renegotiate *.dh *.dhfile *.psk_identity ssl_allow_poodle_attack",
		"renegotiation, DHE, pre-shared keys and SSL 3.0 are never offered"},
	{`*.honor_*_order *.reuse_session* *.session_tickets *.log_alert *.log_level *.bypass_pem_cache *.hibernate_after *.handshake_timeout
		*.middlebox_comp_mode *.crl_sources.*.timeout *.beast_mitigation *.padding_check *.keep_secrets *.certificate_authorities
		*.max_handshake_size management.ssl.ssl prometheus.ssl.ssl`, "it tunes Erlang's implementation of TLS"},
	{"ssl_options *.ssl_options *.ssl_opts *tcp_listen_options", "the list of options is empty by default"},
	{`*.delay_send *.dontroute *.fd *.high_*watermark *.low_*watermark *_listen_options.port *.priority *.tos *.linger.* *.binary *.packet *.active
		*.raw *.reuseport *.show_econnreset *num_acceptors* *.backlog *.sndbuf *.recbuf *.buffer *.linger *.reuseaddr *.exit_on_close
		*.send_timeout* *.inet *.inet6 *.cowboy_opts.* *.ws_opts.* *.use_file_handle_cache *.compress *.idle_timeout
		*.inactivity_timeout *.request_timeout *.shutdown_timeout *.max_keepalive *.max_connections`, "Warren has its own limits and options for sockets, HTTP and files"},
	{"mqtt.message_interceptors.*.*.* mqtt.message_interceptors.rabbit_mqtt_msg_interceptor_client_id*", "messages get no annotation with the MQTT client ID"},
	// The rest needs no explanation: logging, statistics, storage, Erlang processes, and small features.
	{"log.*", ""},
	{`collect_statistics* management.disable_stats management.enable_queue_totals management.rates_mode management.db_cache_multiplier
		management.sample_retention_policies.* management_agent.* prometheus.filter_aggregated_queue_metrics_pattern`, ""},
	{`raft.* quorum_queue.* classic_queue.* metadata_store.* mnesia_* mirroring_* queue_index_* message_store_* stream.read_ahead*
		default_policies.operator.*.max_in_memory_* default_policies.operator.*.ha_* default_policies.operator.*.queue_version`, ""},
	{`background_gc_* erlang.K hipe_compile sysmon_handler.* net_ticktime cluster_keepalive_interval *delegate_count default_worker_pool_size
		socket_writer.* memory_monitor_interval vm_memory_calculation_strategy vm_memory_high_watermark_paging_ratio vhost_restart_strategy
		consumer_disconnected_timeout federation.* shovel.local.* shovel.delete_after_duration_floor`, ""},
	{`aws.* tracing.* motd_file reverse_dns_lookups channel_interceptor.priorities.* management.credential_encryption_secret
		management.definitions.require_json_extension`, ""},
}

// fate is what becomes of a key that no setting reads. The zero value means that no list has the key.
type fate struct {
	harmless bool
	advice   string // why the key is harmless, or the remedy if it is not
}

func fateOf(key, value string) fate {
	if f := harmlessIn(unusedServices, key); f.harmless {
		return f
	}
	for _, r := range restrictions {
		switch {
		case !advanced.Like(r.keys, key):
		case slices.Contains(strings.Fields(r.off), value):
			return fate{true, "this value restricts nothing"}
		default:
			return fate{false, r.remedy}
		}
	}
	return harmlessIn(harmless, key)
}

func harmlessIn(list []harmlessKeys, key string) fate {
	h := xslices.Find(list, func(h harmlessKeys) bool { return advanced.Like(h.keys, key) })
	return fate{h.keys != "", h.reason}
}

// restrictionsReference returns the rows of the documentation table of refused keys.
func restrictionsReference() (rows string) {
	for _, r := range restrictions {
		rows += "| " + codeList(r.keys) + " | " + codeList(r.off) + " | " + strings.ToUpper(r.remedy[:1]) + r.remedy[1:] + " |\n"
	}
	return rows
}

func codeList(words string) string {
	if words == "" {
		return ""
	}
	return "`" + strings.Join(strings.Fields(words), "`, `") + "`"
}
