package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
)

// recordLookups wraps the sources so that each lookup of an environment variable adds the variable's name to the given map.
func recordLookups(from conf.Sources, used map[string]bool) conf.Sources {
	lookup := from.Environment
	from.Environment = func(name string) (string, bool) {
		used[name] = true
		return lookup(name)
	}
	return from
}

// warnOfUnusedVariables warns about each RABBITMQ_* variable that Warren ignores. It prints only names, because values may be secret.
func (s *Settings) warnOfUnusedVariables(from conf.Sources, used map[string]bool) {
	names := ignoredVariables()
	if from.Variables != nil {
		for _, entry := range slices.Sorted(slices.Values(from.Variables())) {
			if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "RABBITMQ_") && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	for _, name := range names {
		if used[name] {
			continue
		}
		if value, _ := from.Environment(name); value != "" && !isServiceLink(name, value) {
			s.warn("%s has no effect in Warren%s", name, replacement(name))
		}
	}
}

// ignoredVariables returns the environment variables used by RabbitMQ or its container image but ignored by Warren.
func ignoredVariables() []string {
	names := strings.Fields(`DIST_PORT FEATURE_FLAGS FEATURE_FLAGS_FILE KEEP_PID_FILE_ON_EXIT MOTD_FILE PLUGINS_DIR PLUGINS_EXPAND_DIR
		QUORUM_DIR USE_LONGNAME`)
	for _, option := range tlsOptions {
		names = append(names, "MANAGEMENT_SSL_"+strings.ToUpper(option))
	}
	for i := range names {
		names[i] = "RABBITMQ_" + names[i]
	}
	return names
}

var (
	serviceLinkName = regexp.MustCompile(`_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_ADDR|_PORT|_PROTO)?$`)
	serviceLinkURL  = regexp.MustCompile(`^(tcp|udp|sctp)://`)
)

// isServiceLink reports whether a variable only looks like a setting, because Kubernetes injected it for a Service in the pod's namespace.
func isServiceLink(name, value string) bool {
	return serviceLinkName.MatchString(name) || (strings.HasSuffix(name, "_PORT") && serviceLinkURL.MatchString(value))
}

// replacements has advice on ignored variables, mostly from Bitnami's image. The prefixes match a variable's name without the leading RABBITMQ_.
var replacements = []struct{ prefixes, advice string }{
	{"ERL_COOKIE", "use WARREN_SECRET"},
	{"NODE_SSL_PORT_NUMBER", "use WARREN_TLS_LISTEN"},
	{"MANAGEMENT_SSL_", "use the management.ssl keys in the configuration file"},
	{"SSL_", "use the ssl_options keys in the configuration file"},
	{"ENABLE_LDAP LDAP_", "to use LDAP, set auth_backends and the auth_ldap keys in the configuration file"},
	{"ULIMIT_NOFILES", "set the open file limit in the container runtime or the service manager"},
	{"SECURE_PASSWORD", "it is not needed, because Warren never writes the password to a configuration file"},
	{"NODE_TYPE", "it is not needed, because all nodes have the same type"},
	{"FORCE_BOOT CLUSTER_PARTITION_HANDLING", "it is not needed, because a cluster works whenever a majority of its nodes is connected"},
	{"USE_LONGNAME", "it is not needed, because a node name can always include a domain"},
}

func replacement(name string) string {
	for _, r := range replacements {
		for prefix := range strings.FieldsSeq(r.prefixes) {
			if strings.HasPrefix(name, "RABBITMQ_"+prefix) {
				return "; " + r.advice
			}
		}
	}
	return ""
}
