package management

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/internal/xslices"
)

// Plugin describes a RabbitMQ plugin.
type Plugin struct{ Name, Description string }

// Plugins returns the built-in plugins, which always run. The optional plugins are in package cmd/plugins.
func Plugins() []Plugin {
	return []Plugin{
		{"rabbitmq_amqp1_0", "AMQP 1.0 on the AMQP listeners"},
		{"rabbitmq_auth_backend_cache", "Cache for the results of other authentication backends"},
		{"rabbitmq_auth_backend_http", "Authentication and authorization with an HTTP service"},
		{"rabbitmq_auth_backend_ldap", "Authentication and authorization with LDAP"},
		{"rabbitmq_auth_backend_oauth2", "Authentication and authorization with OAuth 2 tokens"},
		{"rabbitmq_auth_mechanism_ssl", "Authentication with TLS client certificates"},
		{"rabbitmq_consistent_hash_exchange", "Exchange type x-consistent-hash"},
		{"rabbitmq_delayed_message_exchange", "Exchange type x-delayed-message"},
		{"rabbitmq_exchange_federation", "Exchange federation"},
		{"rabbitmq_federation", "Exchange and queue federation"},
		{"rabbitmq_federation_common", "Federation upstreams and link status"},
		{"rabbitmq_federation_management", "Federation links in the HTTP API and management UI"},
		{"rabbitmq_federation_prometheus", "Prometheus metrics of federation links"},
		{"rabbitmq_jms_topic_exchange", "Exchange type x-jms-topic"},
		{"rabbitmq_management", "HTTP API and management UI"},
		{"rabbitmq_management_agent", "Node statistics for the HTTP API"},
		{"rabbitmq_message_deduplication", "Deduplication in queues and exchanges"},
		{"rabbitmq_peer_discovery_common", "Peer discovery"},
		{"rabbitmq_peer_discovery_k8s", "Peer discovery on Kubernetes"},
		{"rabbitmq_prometheus", "Prometheus metrics"},
		{"rabbitmq_queue_federation", "Queue federation"},
		{"rabbitmq_random_exchange", "Exchange type x-random"},
		{"rabbitmq_recent_history_exchange", "Exchange type x-recent-history"},
		{"rabbitmq_shovel", "Dynamic shovels"},
		{"rabbitmq_shovel_management", "Shovels in the HTTP API and management UI"},
		{"rabbitmq_shovel_prometheus", "Prometheus metrics of shovels"},
		{"rabbitmq_web_dispatch", "HTTP listeners"},
	}
}

// ShardingPlugin is RabbitMQ's sharding plugin. Plugins does not list it, because Warren implements only its exchange type.
const ShardingPlugin = "rabbitmq_sharding"

// UnsupportedPlugins returns the standard and common community plugins that Warren lacks. Each description names the missing feature or an
// alternative.
func UnsupportedPlugins() []Plugin {
	return slices.Concat(harmlessPlugins(),
		pluginGroup("use loopback_users", "rabbitmq_auth_backend_internal_loopback"),
		pluginGroup("use the HTTP, LDAP or OAuth 2 authentication backend", "rabbitmq_auth_backend_amqp rabbitmq_auth_backend_ip_range"),
		pluginGroup("client certificates are verified only against ssl_options.cacertfile", "rabbitmq_trust_store"),
		pluginGroup("use seed addresses, DNS or Kubernetes for peer discovery",
			"rabbitmq_peer_discovery_aws rabbitmq_peer_discovery_consul rabbitmq_peer_discovery_etcd autocluster rabbitmq_clusterer"),
		pluginGroup("set message_interceptors.incoming.set_header_timestamp.overwrite instead", "rabbitmq_message_timestamp"),
		pluginGroup("set message_interceptors.incoming.set_header_routing_node.overwrite instead", "rabbitmq_routing_node_stamp"),
		pluginGroup("the exchange type x-lvc is not supported", "rabbitmq_lvc rabbitmq_lvc_exchange"),
		pluginGroup("the exchange type x-rtopic is not supported", "rabbitmq_rtopic_exchange"),
		pluginGroup("the exchange type x-management is not supported; use the HTTP API", "rabbitmq_management_exchange"),
		pluginGroup("SMTP is not supported", "rabbitmq_email"),
		pluginGroup("collect the built-in Prometheus metrics instead", "rabbitmq_cloudwatch_exporter prometheus_rabbitmq_exporter"))
}

// IsHarmlessPlugin reports whether name is an unsupported plugin that can be skipped with a warning. Without any other unsupported plugin,
// a node lacks a protocol, or authenticates, routes, clusters or reports metrics differently.
func IsHarmlessPlugin(name string) bool {
	return slices.ContainsFunc(harmlessPlugins(), func(p Plugin) bool { return p.Name == name })
}

func harmlessPlugins() []Plugin {
	return slices.Concat(
		pluginGroup("there are no Erlang processes", "rabbitmq_top rabbitmq_boot_steps_visualiser prometheus_process_collector"),
		pluginGroup(spec.NoTracer, "rabbitmq_tracing"),
		pluginGroup("there are no example pages", "rabbitmq_web_mqtt_examples rabbitmq_web_stomp_examples"),
		pluginGroup("the management UI has no extensions", "rabbitmq_management_visualiser rabbitmq_management_themes"),
		pluginGroup("it is an Erlang library, which Warren does not need", "rabbitmq_aws rabbitmq_stream_common rabbitmq_amqp_client "+
			"amqp_client amqp10_client amqp10_common oauth2_client accept base64url cowboy cowlib eetcd gun jose prometheus"),
		pluginGroup(spec.NoSharding, ShardingPlugin)) // scripts enable it to get the exchange type x-modulus-hash, which is built in
}

// pluginGroup returns the plugins in a space-separated list, all with one description.
func pluginGroup(description, names string) (list []Plugin) {
	for name := range strings.FieldsSeq(names) {
		list = append(list, Plugin{name, description})
	}
	return list
}

// PluginNames returns the names of the built-in plugins.
func PluginNames() []string {
	return xslices.Map(Plugins(), func(p Plugin) string { return p.Name })
}
