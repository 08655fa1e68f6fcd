package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
)

// implied lists RabbitMQ keys that are not configurable in Warren, with the values that match Warren's behavior and so need no warning.
var implied = map[string]string{
	"definitions.import_backend":               "https http local local_filesystem",
	"definitions.skip_if_unchanged":            "true",
	"cluster_formation.peer_discovery_backend": namedInFiles + " dns rabbit_peer_discovery_dns " + inKubernetes,
	"cluster_formation.node_type":              "disc disk",
	"cluster_partition_handling":               "pause_minority",
	"management.rates_mode":                    "basic",
	"tcp_listen_options.nodelay":               "true",
	"tcp_listen_options.keepalive":             "true",
	"stomp.tcp_listen_options.nodelay":         "true",
	"stomp.tcp_listen_options.keepalive":       "true",
	"mqtt.tcp_listen_options.nodelay":          "true",
	"mqtt.tcp_listen_options.keepalive":        "true",
	"stream.tcp_listen_options.nodelay":        "true",
	"stream.tcp_listen_options.keepalive":      "true",
	"web_stomp.ws_opts.compress":               "false",
	"web_mqtt.ws_opts.compress":                "false",
	"log.console.use_colors":                   "false off",
}

// noEffectReasons explains why Warren ignores certain RabbitMQ keys. It covers only keys whose effect operators may be relying on.
var noEffectReasons = map[string]string{
	"ranch_connection_max":                   "use max_connections, which refuses connections above the limit instead of making them wait",
	"tcp_listen_options.nodelay":             "TCP_NODELAY is always enabled",
	"tcp_listen_options.keepalive":           "TCP keepalive is always enabled",
	"web_stomp.ws_opts.compress":             "WebSocket messages are never compressed",
	"web_mqtt.ws_opts.compress":              "WebSocket messages are never compressed",
	"mqtt.subscription_ttl":                  "use mqtt.max_session_expiry_interval_seconds",
	"mqtt.retained_message_store":            "retained messages are always replicated and stored on disk",
	"stream.initial_credits":                 "stream publishers have the same flow control as all other publishers",
	"stream.credits_required_for_unblocking": "stream publishers have the same flow control as all other publishers",
	"stream.ssl_cert_login":                  "to log in with a certificate, a stream client chooses the mechanism EXTERNAL",
	"stream.data_dir":                        "streams are stored in the node's data directory",
	"amqp1_0.default_user":                   "use anonymous_login_user and anonymous_login_pass for clients without credentials",
	"amqp1_0.default_vhost":                  "AMQP 1.0 clients use default_vhost, unless the hostname in their open frame is vhost:NAME",
	"amqp1_0.protocol_strict_mode":           "protocol violations are never ignored",
}

// securityKeys lists unsupported RabbitMQ keys that restrict access, with the values that disable the restriction and are safe to ignore.
var securityKeys = map[string]string{
	"ssl_options.crl_check":                  "false",
	"management.listener.ssl_opts.crl_check": "false",
	"auth_http.ssl_options.crl_check":        "false",
	"auth_ldap.ssl_options.crl_check":        "false",
	"web_stomp.ssl.crl_check":                "false",
	"web_mqtt.ssl.crl_check":                 "false",
	"definitions.tls.crl_check":              "false",
	"amqp_client.ssl_options.crl_check":      "false",
	"amqp10_client.ssl_options.crl_check":    "false",
	"log.syslog.ssl_options.crl_check":       "false",
	"auth_oauth2.https.crl_check":            "false none",
	tokenProviders + "$.https.crl_check":     "false none",
}

func weakensSecurity(line conf.Setting) bool {
	if isTLSKey(outgoingTLSPrefixes, line.Key, "cacerts.$") { // ignoring these certificates would trust the system's CAs instead
		return true
	}
	for key, harmless := range securityKeys {
		if conf.Matches(key, line.Key) {
			return !slices.Contains(strings.Fields(harmless), line.Value)
		}
	}
	return false
}

// overTLS lists the key prefixes of the listeners' TLS options.
var overTLS = []string{"ssl_options", "management.ssl", "management.listener.ssl_opts", "prometheus.ssl", "web_stomp.ssl", "web_mqtt.ssl", "web_amqp.tls"}

// isTLSKey reports whether key is the named TLS option under one of the prefixes.
func isTLSKey(prefixes []string, key, name string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return conf.Matches(prefix+"."+name, key) })
}

// skipUnsupported warns and returns true if RabbitMQ supports a line's value but Warren does not. If the line is one item of a list, the
// other items still apply.
func (s *Settings) skipUnsupported(line conf.Setting) bool {
	var why error
	switch {
	case slices.Contains(conf.Words(line.Key), "listeners") && (strings.HasPrefix(line.Value, "unix:") || strings.HasPrefix(line.Value, "local:")):
		why = errors.New("listeners on Unix sockets are not supported")
	case line.Key == "password_hashing_module" && line.Value == auth.MD5:
		why = errors.New("MD5 is supported only for the password hashes of imported users")
	case isTLSKey(overTLS, line.Key, "ciphers.$"), isTLSKey(outgoingTLSPrefixes, line.Key, "ciphers.$"):
		_, why = tlsfiles.ParseCiphers([]string{line.Value})
	case isTLSKey(overTLS, line.Key, "versions.$"), isTLSKey(outgoingTLSPrefixes, line.Key, "versions.$"):
		_, why = tlsfiles.ParseVersions([]string{line.Value})
	}
	if why != nil {
		s.warn("%s: %s is ignored: %v", line.Place(), line.Key, why)
	}
	return why != nil
}

// checkKey checks that a key is supported. It returns an error for an unknown key or an unsupported security restriction,
// and warns about a RabbitMQ key that has no effect.
func (s *Settings) checkKey(line conf.Setting) error {
	var patterns []string
	for _, row := range s.table {
		patterns = append(patterns, row.patterns()...)
	}
	switch {
	case slices.ContainsFunc(patterns, func(p string) bool { return conf.Matches(p, line.Key) }):
		return nil
	case weakensSecurity(line):
		return fmt.Errorf("%s: %s = %s is not supported, and ignoring it would weaken security; remove the setting to start without this check",
			line.Place(), line.Key, line.Value)
	case implied[line.Key] != "" && slices.Contains(strings.Fields(implied[line.Key]), line.Value):
		return nil
	case conf.Known(line.Key):
		text := fmt.Sprintf("%s: %s has no effect in Warren", line.Place(), line.Key)
		if why := noEffectReasons[line.Key]; why != "" {
			text += ": " + why
		}
		s.warn("%s", text)
		return nil
	}
	text := fmt.Sprintf("%s: unknown key %s", line.Place(), line.Key)
	if near := conf.Nearest(line.Key, append(patterns, conf.RabbitMQ()...)); near != "" {
		text += "; did you mean " + strings.ReplaceAll(near, "$", "*") + "?"
	}
	if s.lenient {
		s.warn("%s", text)
		return nil
	}
	return errors.New(text)
}
