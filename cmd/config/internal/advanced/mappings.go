package advanced

import (
	"cmp"
	"slices"
	"strings"
	"sync"
)

// application lists the parameters that have a key which Warren applies or judges. A parameter is written as NAME=KEY, or as NAME if its key
// has the same name. The prefix precedes each key.
type application struct {
	name, prefix string
	// tuning has the parameters that cannot affect who has access, and others the rest.
	tuning, others string
}

const (
	tcpListeners = "tcp_listeners=listeners.tcp ssl_listeners=listeners.ssl tcp_listen_options proxy_protocol "
	webListeners = `tcp_config=tcp ssl_config=ssl cowboy_ws_opts=ws_opts max_connections ws_path proxy_protocol allow_origins
		strict_transport_security=hsts.policy `
)

var applications = []application{
	{name: "rabbit",
		tuning: `heartbeat channel_max channel_max_per_node consumer_max_per_channel connection_max frame_max initial_frame_max max_message_size
			max_connections max_channels_per_connection handshake_timeout ssl_handshake_timeout session_max_per_connection link_max_per_session
			consumer_timeout total_memory_available_override_value disk_free_limit vm_memory_high_watermark default_queue_type cluster_name
			queue_leader_locator queue_master_locator log log_levels cluster_tags node_tags product_name=product.name product_version=product.version
			default_consumer_prefetch=default_prefetch quorum_cluster_size=quorum_queue.initial_cluster_size track_auth_attempt_source
			quorum_relaxed_checks_on_redeclaration=quorum_queue.property_equivalence.relaxed_checks_on_redeclaration log_root=log.dir`,
		others: tcpListeners + `ssl_options auth_mechanisms auth_backends loopback_users anonymous_login_user anonymous_login_pass
			ssl_cert_login_from ssl_cert_login_san_type ssl_cert_login_san_index password_hashing_module credential_validator config_entry_decoder
			default_user default_pass default_user_tags default_vhost default_permissions default_users default_policies default_limits
			load_definitions definitions vhost_max cluster_queue_limit cluster_exchange_limit ranch_connection_max runtime_parameters
			cluster_formation cluster_nodes=cluster_formation.classic_config.nodes cluster_partition_handling prevent_startup_if_node_was_reset
			permit_deprecated_features=deprecated_features.permit message_interceptors incoming_message_interceptors=message_interceptors.incoming
			classic_queues_enabled=queue_types.classic.enabled quorum_queues_enabled=queue_types.quorum.enabled
			stream_queues_enabled=queue_types.stream.enabled local_random_exchange_enabled=exchange_types.local_random.enabled`},
	{name: "kernel", others: `inet_dist_use_interface=distribution.listener.interface inet_dist_listen_options=distribution.inet_dist_listen_options
		inet_default_listen_options=distribution.inet_default_listen_options`},
	{name: "ssl", prefix: "ssl.", others: "protocol_version"},
	{name: "syslog", prefix: "log.syslog.", others: "app_name=identity facility dest_host=host dest_port=port protocol"},
	{name: "amqp_client", prefix: "amqp_client.", others: "ssl_options"},
	{name: "amqp10_client", prefix: "amqp10_client.", others: "ssl_options"},
	{name: "rabbitmq_auth_backend_cache", prefix: "auth_cache.", others: "cached_backend cache_ttl cache_refusals cache_module cache_module_args"},
	{name: "rabbitmq_auth_backend_http", prefix: "auth_http.",
		others: `http_method user_path vhost_path resource_path topic_path request_timeout connection_timeout authorization_failure_disclosure
			ssl_options ssl_hostname_verification=ssl_options.hostname_verification`},
	{name: "rabbitmq_auth_backend_ldap", prefix: "auth_ldap.",
		others: `servers port timeout idle_timeout log pool_size=connection_pool_size anon_auth user_bind_pattern user_dn_pattern
			dn_lookup_attribute dn_lookup_base dn_lookup_bind other_bind group_lookup_base
			use_ssl use_starttls ssl_options ssl_hostname_verification=ssl_options.hostname_verification
			vhost_access_query=queries.vhost_access resource_access_query=queries.resource_access topic_access_query=queries.topic_access
			tag_queries=queries.tags`},
	{name: "rabbitmq_auth_backend_oauth2", prefix: "auth_oauth2.",
		others: `resource_server_id resource_server_type scope_prefix scope_aliases scope_pattern_syntax extra_scopes_source=additional_scopes_key
			verify_aud require_exp preferred_username_claims issuer jwks_uri discovery_endpoint_path discovery_endpoint_params
			token_endpoint end_session_endpoint authorization_endpoint key_config default_oauth_provider oauth_providers resource_servers`},
	{name: "rabbitmq_event_exchange", prefix: "event_exchange.", others: "vhost protocol"},
	{name: "rabbitmq_management", prefix: "management.",
		tuning: "path_prefix sample_retention_policies rates_mode cors_max_age=cors.max_age",
		others: `listener tcp_config=tcp ssl_config=ssl load_definitions login_session_timeout disable_basic_auth restrictions headers
			max_http_body_size=http.max_body_size cors_allow_origins=cors.allow_origins strict_transport_security=hsts.policy
			content_security_policy=csp.policy require_auth_for_api_reference oauth_enabled oauth_disable_basic_auth oauth_provider_url oauth_client_id
			oauth_client_secret oauth_metadata_url oauth_scopes oauth_authorization_endpoint_params oauth_token_endpoint_params oauth_resource_servers`},
	{name: "rabbitmq_management_agent", prefix: "management.", tuning: "sample_retention_policies rates_mode"},
	{name: "rabbitmq_web_dispatch", prefix: "http_dispatch.", others: "auth_backends"},
	{name: "rabbitmq_prometheus", prefix: "prometheus.", tuning: "return_per_object_metrics", others: "tcp_config=tcp ssl_config=ssl path authentication"},
	{name: "rabbitmq_mqtt", prefix: "mqtt.",
		tuning: `prefetch max_session_expiry_interval_seconds subscription_ttl mailbox_soft_limit topic_alias_maximum durable_queue_type login_timeout
			retained_message_store retained_message_store_max_messages=retained_message_store.max_messages
			retained_message_store_max_size_bytes=retained_message_store.max_size_bytes`,
		others: tcpListeners + `allow_anonymous disconnect_on_unauthorized vhost exchange sparkplug max_connections
			ssl_cert_login ssl_cert_client_id_from ssl_cert_login_san_type ssl_cert_login_san_index
			max_packet_size_unauthenticated max_packet_size_authenticated message_interceptors`},
	{name: "rabbitmq_stomp", prefix: "stomp.",
		others: tcpListeners + `default_user ssl_cert_login default_vhost default_topic_exchange implicit_connect login_timeout hide_server_info
			default_nack_requeue max_frame_size max_frame_size_unauthenticated max_connections`},
	{name: "rabbitmq_stream", prefix: "stream.",
		tuning: "advertised_host advertised_port advertised_tls_host advertised_tls_port heartbeat frame_max initial_frame_max",
		others: tcpListeners + "ssl_listen_options max_connections max_super_stream_partitions max_uncompressed_sub_entry_batch_size"},
	{name: "rabbitmq_web_mqtt", prefix: "web_mqtt.", others: webListeners},
	{name: "rabbitmq_web_stomp", prefix: "web_stomp.", others: webListeners + "port ws_frame use_http_auth"},
	{name: "rabbitmq_shovel", prefix: "shovel.", others: "topology operating_mode"},
	{name: "rabbitmq_trust_store", prefix: "trust_store.", others: "directory url providers"},
}

// alsoReplaces has patterns for the keys that belong to a parameter although they do not start with its key.
var alsoReplaces = map[string]string{
	"rabbit.log":                  "log.console* log.file* log.exchange* log.syslog log.syslog.formatter* log.*.level",
	"rabbitmq_stomp.default_user": "stomp.default_pass",
	"syslog.dest_host":            "log.syslog.ip",
	"syslog.protocol":             "log.syslog.transport log.syslog.ssl_options.*",
	"rabbitmq_auth_backend_oauth2.key_config": `auth_oauth2.default_key auth_oauth2.signing_keys.* auth_oauth2.jwks_url auth_oauth2.algorithms.*
		auth_oauth2.https.*`,
}

// neverReplaces has patterns for the keys that start with a parameter's key, but belong to another parameter.
var neverReplaces = map[string]string{
	"rabbit.cluster_formation":               "cluster_formation.classic_config.*",
	"rabbitmq_auth_backend_http.ssl_options": "*.hostname_verification",
	"rabbitmq_auth_backend_ldap.ssl_options": "*.hostname_verification",
}

type mapping struct {
	key    string
	tuning bool
}

// mappings indexes applications by APPLICATION.NAME.
var mappings = sync.OnceValue(func() map[string]mapping {
	all := make(map[string]mapping)
	for _, app := range applications {
		for tuning, parameters := range map[bool]string{true: app.tuning, false: app.others} {
			for parameter := range strings.FieldsSeq(parameters) {
				name, key, _ := strings.Cut(parameter, "=")
				all[app.name+"."+name] = mapping{app.prefix + cmp.Or(key, name), tuning}
			}
		}
	}
	return all
})

// IsTuning reports whether a node can do without the parameter if its value is unusable.
func (p Parameter) IsTuning() bool { return mappings()[p.String()].tuning }

// Replaces reports whether the parameter removes a key of rabbitmq.conf. RabbitMQ does not merge the two: ssl_options in advanced.config
// replaces all ssl_options.* keys. A tuning parameter only overrides its key, which stays as the fallback.
func (p Parameter) Replaces(key string) bool {
	m, mapped := mappings()[p.String()]
	return Like(alsoReplaces[p.String()], key) || (mapped && !m.tuning && m.covers(key) && !Like(neverReplaces[p.String()], key))
}

func (m mapping) covers(key string) bool { return strings.HasPrefix(key+".", m.key+".") }

// Covers reports whether some parameter stands for a key of rabbitmq.conf.
func Covers(key string) bool {
	for name, m := range mappings() {
		if m.covers(key) || Like(alsoReplaces[name], key) {
			return true
		}
	}
	return false
}

// IsApplication reports whether a flag of the Erlang VM, without its hyphen, sets parameters that can matter to Warren.
func IsApplication(name string) bool {
	return slices.ContainsFunc(applications, func(app application) bool { return app.name == name }) || strings.HasPrefix(name, "rabbit") || name == "crypto"
}
