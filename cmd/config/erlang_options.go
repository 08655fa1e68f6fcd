package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/internal/erlang"
)

// A converter turns the value of an Erlang option into lines of rabbitmq.conf. It can return lines together with an error about the rest.
// An error never quotes the value.
type converter func(value any) ([]conf.Setting, error)

// keyPrefixes has the prefix of each application's keys in rabbitmq.conf.
var keyPrefixes = map[string]string{
	"rabbit": "", "rabbitmq_management": "management.", "rabbitmq_prometheus": "prometheus.", "rabbitmq_stream": "stream.",
	"rabbitmq_mqtt": "mqtt.", "rabbitmq_stomp": "stomp.", "rabbitmq_web_mqtt": "web_mqtt.", "rabbitmq_web_stomp": "web_stomp.",
	"rabbitmq_auth_backend_ldap": "auth_ldap.", "rabbitmq_auth_backend_http": "auth_http.", "rabbitmq_auth_backend_oauth2": "auth_oauth2.",
	"rabbitmq_auth_backend_cache": "auth_cache.",
}

// plainOptions lists the options that have one value, and the same name and unit as their key. Listeners, TLS, authentication backends
// and peer discovery are left out on purpose: applying them in an upgrade could cut a node off from its clients or its cluster.
var plainOptions = map[string]string{
	"rabbit": `heartbeat channel_max channel_max_per_node consumer_max_per_channel connection_max frame_max initial_frame_max max_message_size
		handshake_timeout ssl_handshake_timeout session_max_per_connection link_max_per_session total_memory_available_override_value
		default_user default_pass default_vhost default_queue_type cluster_name queue_leader_locator queue_master_locator load_definitions`,
	"rabbitmq_management": "load_definitions path_prefix login_session_timeout",
	"rabbitmq_prometheus": "return_per_object_metrics",
	"rabbitmq_stream":     "advertised_host advertised_port advertised_tls_host advertised_tls_port heartbeat frame_max",
	"rabbitmq_mqtt":       "prefetch max_session_expiry_interval_seconds",
}

// erlangConverter returns nil if Warren does not apply the option.
func erlangConverter(o erlangOption) converter {
	if slices.Contains(strings.Fields(plainOptions[o.app]), o.name) {
		return plain(keyPrefixes[o.app] + o.name)
	}
	if o.app != "rabbit" {
		return nil
	}
	return rabbitConverters[o.name]
}

// rabbitConverters has the options of the application rabbit that need a conversion.
var rabbitConverters = map[string]converter{
	"consumer_timeout":         consumerTimeout,
	"loopback_users":           nameList("loopback_users"),
	"default_user_tags":        nameList("default_user_tags"),
	"default_permissions":      defaultPermissions,
	"disk_free_limit":          resourceLimit("disk_free_limit.absolute", "mem_relative", "disk_free_limit.relative"),
	"vm_memory_high_watermark": resourceLimit("vm_memory_high_watermark.relative", "absolute", "vm_memory_high_watermark.absolute"),
	"log":                      logOutputs,
	"log_levels":               logLevels,
}

// erlangReference returns the rows of the documentation table of supported options.
func erlangReference() (rows string) {
	for _, app := range slices.Sorted(maps.Keys(plainOptions)) {
		names := strings.Fields(plainOptions[app])
		if app == "rabbit" {
			names = slices.AppendSeq(names, maps.Keys(rabbitConverters))
		}
		slices.Sort(names)
		rows += "| `" + app + "` | `" + strings.Join(names, "`, `") + "` |\n"
	}
	return rows
}

func unusable(key string) error {
	return fmt.Errorf("the value is ignored, because it has an unsupported form; set %s in the configuration file", key)
}

func plain(key string) converter {
	return func(value any) ([]conf.Setting, error) {
		if value == erlang.Atom("undefined") || (value == erlang.Atom("none") && strings.HasSuffix(key, "load_definitions")) {
			return nil, nil // RabbitMQ's way to leave an option unset
		}
		text, ok := erlang.Text(value)
		if !ok || text == "" {
			return nil, unusable(key)
		}
		return []conf.Setting{{Key: key, Value: text}}, nil
	}
}

func consumerTimeout(value any) ([]conf.Setting, error) {
	if value == erlang.Atom("undefined") || value == erlang.Atom("false") {
		value = erlang.Atom(infinity)
	}
	return plain("consumer_timeout")(value)
}

// nameList converts a list of names to lines such as "loopback_users.guest = true".
func nameList(key string) converter {
	return func(value any) ([]conf.Setting, error) {
		list, ok := value.(erlang.List)
		if !ok {
			return nil, unusable(key)
		}
		lines := []conf.Setting{{Key: key + ".none", Value: "false"}} // lets an empty list replace the default
		for _, item := range list {
			name, ok := erlang.Text(item)
			if !ok {
				return nil, unusable(key)
			}
			lines = append(lines, conf.Setting{Key: key + "." + strings.ReplaceAll(name, ".", `\.`), Value: "true"})
		}
		return lines, nil
	}
}

func defaultPermissions(value any) (lines []conf.Setting, _ error) {
	list, _ := value.(erlang.List)
	if len(list) != 3 {
		return nil, unusable("default_permissions.*")
	}
	for i, kind := range []string{"configure", "write", "read"} {
		text, ok := erlang.Text(list[i])
		if !ok {
			return nil, unusable("default_permissions.*")
		}
		lines = append(lines, conf.Setting{Key: "default_permissions." + kind, Value: text})
	}
	return lines, nil
}

// resourceLimit converts a limit that is either a plain value or a pair such as {absolute, "1GB"}.
func resourceLimit(plainKey, tag, taggedKey string) converter {
	return func(value any) ([]conf.Setting, error) {
		switch name, inner, _ := erlang.Pair(value); {
		case name == tag:
			return plain(taggedKey)(inner)
		case name == last(plainKey):
			value = inner
		}
		return plain(plainKey)(value)
	}
}

// logOutputs converts [{console, [{level, debug}]}, {categories, [{connection, [{level, error}]}]}]. It takes only the levels and the
// console's switch, because a path or an address that worked for RabbitMQ may keep this node from starting.
func logOutputs(value any) (lines []conf.Setting, _ error) {
	var ignored []string
	var walk func(key string, value any)
	walk = func(key string, value any) {
		list, _ := value.(erlang.List)
		text, isText := erlang.Text(value)
		switch {
		case isText && key == "log.console.enabled":
			lines = append(lines, conf.Setting{Key: "log.console", Value: text})
		case isText && isLogLevelKey(key):
			lines = append(lines, conf.Setting{Key: key, Value: text})
		case len(list) == 0 || slices.ContainsFunc(list, func(item any) bool { _, _, ok := erlang.Pair(item); return !ok }):
			ignored = append(ignored, key)
		default:
			for _, item := range list {
				name, inner, _ := erlang.Pair(item)
				walk(strings.TrimSuffix(key+"."+name, ".categories"), inner)
			}
		}
	}
	if walk("log", value); len(ignored) > 0 {
		return lines, errors.New("no effect in Warren: " + strings.Join(ignored, ", ") + "; use the log.* keys in the configuration file")
	}
	return lines, nil
}

// logLevels converts the older form [{connection, error}, {default, warning}].
func logLevels(value any) ([]conf.Setting, error) {
	list, _ := value.(erlang.List)
	var nested erlang.List
	for _, item := range list {
		category, level, ok := erlang.Pair(item)
		if !ok {
			return nil, unusable("log.*.level")
		}
		nested = append(nested, erlang.Tuple{erlang.Atom(category), erlang.List{erlang.Tuple{erlang.Atom("level"), level}}})
	}
	return logOutputs(nested)
}

func isLogLevelKey(key string) bool {
	names := append(logs.Categories(), "default", "console", "file", "syslog", "exchange")
	return slices.ContainsFunc(names, func(name string) bool { return key == "log."+name+".level" })
}

// renamedOptions has the keys of options whose names differ in rabbitmq.conf. Each key still needs its prefix.
var renamedOptions = map[string]string{
	"tcp_listeners": "listeners.tcp", "ssl_listeners": "listeners.ssl", "tcp_config": "tcp", "ssl_config": "ssl", "listener": "tcp",
	"cluster_nodes": "cluster_formation.classic_config.nodes", "quorum_cluster_size": "quorum_queue.initial_cluster_size",
	"vhost_access_query": "queries.vhost_access", "resource_access_query": "queries.resource_access",
	"topic_access_query": "queries.topic_access", "tag_queries": "queries.tags", "key_config": "signing_keys",
	"cors_allow_origins": "cors.allow_origins", "incoming_message_interceptors": "message_interceptors.incoming",
}

// erlangAdvice completes the warning about an option that Warren does not apply.
func (s *Settings) erlangAdvice(o erlangOption) string {
	if o.app == "rabbitmq_shovel" && o.name == "shovels" {
		return "is ignored; replace static shovels with dynamic ones (warrenctl set_parameter shovel)"
	}
	if o.String() == "rabbit default_consumer_prefetch" {
		return "is ignored; set default_prefetch in the configuration file"
	}
	prefix, known := keyPrefixes[o.app]
	key := prefix + cmp.Or(renamedOptions[o.name], o.name)
	switch {
	case known && slices.ContainsFunc(s.table, func(row *Setting) bool {
		return slices.ContainsFunc(row.patterns(), func(p string) bool { return strings.HasPrefix(p, key+".") })
	}):
		return "is ignored; set " + key + ".* in the configuration file"
	case known && s.table.reads(key):
		return "is ignored; set " + key + " in the configuration file"
	case known && noEffectReasons[key] != "":
		return "has no effect in Warren: " + noEffectReasons[key]
	}
	return "has no effect in Warren"
}
