package management

import (
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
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

// UnsupportedPlugins returns the standard RabbitMQ plugins that Warren lacks. Each description names the missing feature or an alternative.
func UnsupportedPlugins() (list []Plugin) {
	for _, group := range []struct{ names, reason string }{
		{"auth_backend_internal_loopback", "use loopback_users"},
		{"aws peer_discovery_aws peer_discovery_consul peer_discovery_etcd", "use seed addresses, DNS or Kubernetes for peer discovery"},
		{"message_timestamp", "set message_interceptors.incoming.set_header_timestamp.overwrite instead"},
		{"routing_node_stamp", "set message_interceptors.incoming.set_header_routing_node.overwrite instead"},
		{"sharding", spec.NoSharding},
		{"stream stream_common stream_management", "the stream protocol is not supported; use streams over AMQP 0-9-1"},
		{"top", "there are no Erlang processes"},
		{"tracing", spec.NoTracer},
		{"trust_store", "client certificates are verified only against ssl_options.cacertfile"},
		{"web_mqtt_examples web_stomp_examples", "there are no example pages"},
	} {
		for name := range strings.FieldsSeq(group.names) {
			list = append(list, Plugin{"rabbitmq_" + name, group.reason})
		}
	}
	return list
}

// PluginNames returns the names of the built-in plugins.
func PluginNames() (names []string) {
	for _, p := range Plugins() {
		names = append(names, p.Name)
	}
	return names
}
